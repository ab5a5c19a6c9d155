"""Short programs, commands and the SQL shell, from the start of a process to its exit, beside those of SQLite."""

import csv
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from functools import partial

from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.features.cases import Case, Interface, Trial
from argosy.bench.scenarios.features.keys import store_pairs
from argosy.bench.scenarios.features.sql import ALL_ROWS, COLUMNS, TABLE, missing_sql, open_sql, rows_of, store_rows
from argosy.bench.workloads.keys import numeric_key
from argosy.node.base.child_process import child_environment

CLI, SQLITE_CLI = ("-m", "argosy.cli"), ("-m", "sqlite3", "peer.sqlite3")
SQLITE_SHELL = ("sqlite3", "-bail", "-init", os.devnull, "peer.sqlite3", "PRAGMA synchronous=full")
PUT = "import argosy; db = argosy.open('argosy'); db['a'] = 'user-a'; print(db['a']); db.close()"
SQLITE_PUT = """import sqlite3; db = sqlite3.connect('peer.sqlite3'); db.execute('PRAGMA synchronous=full')
print(db.execute("REPLACE INTO kv VALUES ('a', 'user-a') RETURNING v").fetchall()); db.commit(); db.close()"""
FIRST_NAME = "SELECT name FROM t ORDER BY id LIMIT 1"
QUERY = f"import {{0}}; db = {{0}}.connect('{{1}}'); print(db.execute('{FIRST_NAME}').fetchall()); db.close()"
QUERIES = QUERY.format("argosy.dbapi", "argosy"), QUERY.format("sqlite3", "peer.sqlite3")
GET, SQLITE_GET = ("get", numeric_key(0).decode(), "--data", "argosy"), "SELECT v FROM kv ORDER BY k LIMIT 1"
FROM_JSON = f"""INSERT INTO t SELECT {", ".join(f"value ->> '{each}'" for each in COLUMNS)}
FROM json_each(CAST(readfile('rows.json') AS TEXT))"""
# A row in CSV, JSON or SQL. The amount's fraction is left out, because the sqlite3 shell can print it inexactly.
ROW_PATTERN = r"(\d+)\D+(\d+)\D+(user-\w+)\D+(\d+)\.\d+"


def _run(trial: Trial, *command: str) -> str:
    """Return the output of a command. Python caches its bytecode as after an installation, whatever the environment."""
    environment = child_environment() | {"PYTHONDONTWRITEBYTECODE": ""}
    done = subprocess.run(
        command, cwd=trial.directory, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
    )
    if done.returncode:
        raise BenchFailed(f"{' '.join(command)} failed: {done.stderr.strip()[-2000:]}")
    return done.stdout


def _program(name: str, store: Callable[[Trial], object], ours: Sequence[str], theirs: Sequence[str]) -> Case:
    """Return a case of arguments for Python. Its result is the stored value that the program prints."""

    def run(trial: Trial) -> object:
        store(trial)
        with trial.timed(1):
            output = _run(trial, sys.executable, *(ours if trial.is_argosy else theirs))
        return re.findall(r"user-\w+|\d{100}", output)

    return Case(name, 1000, run)


def _store_table(trial: Trial) -> None:
    store_rows(trial, rows_of(trial))


def _shell(trial: Trial, ours: str, theirs: Sequence[str]) -> str:
    command = (sys.executable, *CLI, "sql", "argosy", ours) if trial.is_argosy else (*SQLITE_SHELL, *theirs)
    with trial.timed():
        return _run(trial, *command)


def _import(ours: str, theirs: str, trial: Trial) -> object:
    rows = rows_of(trial)
    with (trial.directory / "rows.csv").open("w", newline="") as file:
        csv.writer(file).writerows([COLUMNS, *rows])
    (trial.directory / "rows.json").write_text(json.dumps([dict(zip(COLUMNS, row, strict=True)) for row in rows]))
    inserts = "".join(f"INSERT INTO t VALUES({key},{group},'{name}',{amount});\n" for key, group, name, amount in rows)
    (trial.directory / "dump.sql").write_text(f"BEGIN TRANSACTION;\n{TABLE};\n{inserts}COMMIT;\n")
    if "dump.sql" not in ours:
        store_rows(trial, ())
    _shell(trial, ours, [theirs])
    with open_sql(trial) as db:
        return db.execute(ALL_ROWS).fetchall()


def _export(suffix: str, trial: Trial) -> object:
    _store_table(trial)
    file = f"rows.{suffix}"
    _shell(trial, f"-c.export {file} t", [".headers on", f".mode {suffix}", f".once {file}", "SELECT * FROM t"])
    return re.findall(ROW_PATTERN, (trial.directory / file).read_text())


def _dump(trial: Trial) -> object:
    _store_table(trial)
    return re.findall(ROW_PATTERN, _shell(trial, "-c.dump", [".dump"]))


def _missing_shell() -> str:
    return missing_sql() if shutil.which("sqlite3") else "not installed: sqlite3; on Debian, install sqlite3"


PROGRAM_CASES = (
    _program("put", store_pairs, ("-c", PUT), ("-c", SQLITE_PUT)),
    _program("query", _store_table, ("-c", QUERIES[0]), ("-c", QUERIES[1])),
    _program("cli-get", store_pairs, (*CLI, *GET), (*SQLITE_CLI, SQLITE_GET)),
)
SHELL_CASES = (
    Case("import-csv", 1000, partial(_import, "-c.import rows.csv t", ".import --csv --skip 1 rows.csv t")),
    Case("import-json", 1000, partial(_import, "-c.import rows.json t", FROM_JSON)),
    Case("load-dump", 300, partial(_import, "-fdump.sql", ".read dump.sql")),
    Case("export-csv", 1000, partial(_export, "csv")),
    Case("export-json", 1000, partial(_export, "json")),
    Case("dump", 1000, _dump),
)
INTERFACES = (
    Interface("program", "sqlite3", PROGRAM_CASES, missing_sql),
    Interface("shell", "sqlite3", SHELL_CASES, _missing_shell),
)
