"""The busy application. Each kind of work is a generator that yields once it is set up, and after each round."""

import select
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from itertools import count
from typing import NamedTuple

import psycopg
from psycopg.rows import TupleRow

from argosy.bench.results.errors import BenchFailed

BUSY_CONNECTIONS = 45
OLD_ACCOUNTS = tuple(f"old{number}" for number in range(6))
CHAIN_STEPS = 12
LOGIN_PAUSE_SECONDS = 0.05
FILL_PAUSE_SECONDS = 0.05
SIZE_LIMIT = "2MB"
COLUMNS = "id int PRIMARY KEY, shop text, amount int"


class Application(NamedTuple):
    """A connection of the busy user, its URL, and the number of rows for bulk work."""

    connection: psycopg.Connection[TupleRow]
    url: str
    rows: int


def _insert(app: Application) -> Iterator[None]:
    values = ", ".join(f"({key}::int, 'shop {key}'::text, {key % 97}::int)" for key in range(app.rows))
    for number in count():
        yield
        app.connection.execute(f"CREATE TABLE inserted{number} ({COLUMNS})")
        app.connection.execute(f"INSERT INTO inserted{number} VALUES {values}")


def _chain(app: Application) -> Iterator[None]:
    app.connection.execute("CREATE TABLE s0 AS SELECT id, id * 40 AS price FROM generate_series(1, 3) id")
    price = "CASE WHEN price < 10 THEN 10 WHEN price > 90 THEN 90 ELSE price END AS price"
    steps = ", ".join(f"s{step + 1} AS (SELECT id, {price} FROM s{step})" for step in range(CHAIN_STEPS))
    for limit in count(1):  # Each text needs a new plan.
        yield
        app.connection.execute(f"WITH {steps} SELECT id FROM s{CHAIN_STEPS} ORDER BY price LIMIT {limit}")


def _connections(app: Application) -> Iterator[None]:
    app.connection.execute(f"CREATE TABLE counter ({COLUMNS})")
    app.connection.execute(f"INSERT INTO counter SELECT id, '', 0 FROM generate_series(0, {BUSY_CONNECTIONS}) id")
    with ExitStack() as stack:
        pool = [stack.enter_context(psycopg.connect(app.url, autocommit=True)).pgconn for _ in range(BUSY_CONNECTIONS)]
        keys = {each.socket: key for key, each in enumerate(pool)}
        ready = list(keys)
        while True:
            for key in map(keys.__getitem__, ready):
                while (result := pool[key].get_result()) is not None:
                    if result.error_message:
                        raise BenchFailed(result.error_message.decode())
                pool[key].send_query(b"UPDATE counter SET amount = amount + 1 WHERE id = %d" % key)
                yield
            ready = select.select(keys, (), ())[0]


def _view(app: Application) -> Iterator[None]:
    app.connection.execute(f"CREATE TABLE sale ({COLUMNS}, week int)")
    sums = ", ".join(f"sum(CASE WHEN week = {week} THEN amount * 2 ELSE 0 END) AS w{week}" for week in range(53))
    parts = (f"SELECT shop, {sums} FROM sale WHERE id % 6 = {part} GROUP BY shop" for part in range(6))
    app.connection.execute(f"CREATE VIEW report AS {' UNION ALL '.join(parts)}")
    for limit in count(1):
        yield
        app.connection.execute(f"SELECT * FROM report LIMIT {limit}")


def _logins(app: Application) -> Iterator[None]:
    while True:
        yield
        for user in OLD_ACCOUNTS:
            try:
                psycopg.connect(app.url, user=user, password="an old password").close()
            except psycopg.OperationalError:
                time.sleep(LOGIN_PAUSE_SECONDS)
            else:
                raise BenchFailed(f"{user} has logged in with a wrong password")


def _size_limit(app: Application) -> Iterator[None]:
    """Write beyond the database's size limit. A round ends with each refusal."""
    with psycopg.connect(app.url, dbname="limited", autocommit=True) as connection:
        connection.execute("CREATE TABLE filler (body text)")
        yield
        while True:
            time.sleep(FILL_PAUSE_SECONDS)
            try:
                connection.execute("INSERT INTO filler SELECT repeat(md5(n::text), 64) FROM generate_series(1, 100) n")
            except psycopg.errors.DiskFull:
                yield


def _load(app: Application, table: str) -> None:
    app.connection.execute(f"CREATE TABLE {table} ({COLUMNS})")
    with app.connection.cursor().copy(f"COPY {table} FROM STDIN") as stream:
        stream.write("".join(f"{key}\tshop {key}\t{key % 97}\n" for key in range(app.rows)))


def _scan(app: Application) -> Iterator[None]:
    _load(app, "scanned")
    while True:
        yield
        app.connection.execute("SELECT * FROM scanned")
        app.connection.execute("SELECT amount, count(*) FROM scanned WHERE shop LIKE '%7%' GROUP BY amount")


def _copy(app: Application) -> Iterator[None]:
    for number in count():
        yield
        _load(app, f"copied{number}")


KINDS: dict[str, Callable[[Application], Iterator[None]]] = {
    "chain": _chain,
    "view": _view,
    "connections": _connections,
    "logins": _logins,
    "scan": _scan,
    "copy": _copy,
    "insert": _insert,
    "size-limit": _size_limit,
}


def main(kind: str, rows: int, seconds: float) -> None:
    """Read a URL, and print a line when the work begins. Do whole rounds for `seconds`, and print their number."""
    url = input()
    with psycopg.connect(url, autocommit=True) as connection:
        work = KINDS[kind](Application(connection, url, rows))
        next(work)
        print(flush=True)
        deadline = time.monotonic() + seconds
        print(next(rounds for rounds, _ in enumerate(work, 1) if time.monotonic() >= deadline), flush=True)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]))
