"""A script of statements by several users, with the results that PostgreSQL 15 gives.

`python -m tests.postgres_differential.privileges PORT` records the results again. It needs a new PostgreSQL server on
that loopback port, with trust authentication and the superuser `root`.
"""

import re
import sys
from pathlib import Path

import psycopg

SCRIPT = Path(__file__).with_suffix(".txt")
PASSWORD = "secret"


def replay(connect, after_success=lambda: None):
    """Yield each line of the script with its actual result. `connect` takes a user and a database.

    `after_success` is called after each statement that gives neither rows nor an error.
    """
    connections = {}
    try:
        for line in SCRIPT.read_text().splitlines():
            step = line.partition("  => ")[0]
            login, _, statement = step.partition(": ")
            if not line or line.startswith("#"):
                yield line
            elif statement == "disconnect":
                connections.pop(login).close()
                yield step
            else:
                result = _result(connections, connect, login, statement)
                if not result:
                    after_success()
                yield f"{step}  => {result}" if result else step
    finally:
        for each in connections.values():
            each.close()


def _result(connections, connect, login, statement):
    try:
        if login not in connections:
            user, _, database = login.partition("@")
            connections[login] = connect(user, database or "shop")
        cursor = connections[login].cursor()
        if statement.startswith("COPY"):
            with cursor.copy(statement) as copy:
                return str(len(list(copy))) if "STDOUT" in statement else ""
        cursor.execute(statement)
    except psycopg.Error as error:
        if "SQL data" in str(error):
            return "refused by a node, although the gateway has permitted it"
        return error.sqlstate or re.findall("FATAL: +(.*)", str(error))[0]
    rows = cursor.fetchall() if cursor.description else []
    text = "; ".join("|".join(map(str, row)) for row in rows)
    return text.replace("tm/", "t/")  # MAINTAIN came with PostgreSQL 17.


def _connect(user, database):
    return psycopg.connect(host="127.0.0.1", port=int(sys.argv[1]), user=user, dbname=database, autocommit=True)


if __name__ == "__main__":
    SCRIPT.write_text("\n".join(replay(_connect)) + "\n")
