"""Four clients that load one table at once. Each uses one transaction and never retries it."""

import signal
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from pathlib import Path

import click
import psycopg

from tests.stress.large import require
from tests.stress.server import capped_server

CLIENTS = 4
PARENTS = 1_000
CHUNK_ROWS = 5_000
LEVELS = ("read committed", "repeatable read", "serializable")
KEYS = ("contiguous", "interleaved", "serial")
TABLES = ("filled", "empty")
SCHEMA = f"""
CREATE TABLE parent (id int PRIMARY KEY);
INSERT INTO parent SELECT generate_series(0, {PARENTS - 1});
CREATE TABLE item (id bigserial PRIMARY KEY, code bigint UNIQUE, parent int REFERENCES parent)
"""


def load(server, begun: threading.Barrier, numbers: range, level: str, is_serial: bool) -> str:
    """Copy a row for each number, and return the outcome."""
    columns, line = ("code, parent", "{0}\t{1}\n") if is_serial else ("id, code, parent", "{0}\t{0}\t{1}\n")
    try:
        with server.node.connect() as connection:
            connection.execute(f"BEGIN ISOLATION LEVEL {level}")
            begun.wait(60)
            with connection.cursor().copy(f"COPY item ({columns}) FROM STDIN") as copy:
                for first in range(0, len(numbers), CHUNK_ROWS):
                    copy.write("".join(line.format(n, n % PARENTS) for n in numbers[first : first + CHUNK_ROWS]))
            return connection.execute("COMMIT").statusmessage
    except psycopg.Error as error:
        return f"{error.sqlstate} {error}"


def run_case(rows: int, level: str, keys: str, table: str) -> None:
    total = CLIENTS * rows
    shares = [
        range(n * rows, (n + 1) * rows) if keys == "contiguous" else range(n, total, CLIENTS) for n in range(CLIENTS)
    ]
    with (
        ThreadPoolExecutor(CLIENTS) as pool,  # It ends after the node, so that Ctrl-C does not wait for the loads.
        tempfile.TemporaryDirectory() as directory,
        capped_server(Path(directory), "--postgres-defaults") as server,
        server.node.connect() as ours,
    ):
        ours.execute(SCHEMA)
        if table == "filled":
            ours.execute("INSERT INTO item VALUES (-1, -1, 0)")
        begun, started = threading.Barrier(CLIENTS), time.monotonic()
        click.echo(f"{level:16} {keys:12} {table:7} {rows:10,}", nl=False)
        with server.measure() as cost:
            outcomes = list(pool.map(lambda each: load(server, begun, each, level, keys == "serial"), shares))
        click.echo(f" {time.monotonic() - started:7.1f} s {cost.seconds:7.1f} s {server.memory('VmHWM') >> 20:7} MiB")
        require(outcomes == ["COMMIT"] * CLIENTS, f"not all loads have committed: {outcomes}")
        for column in ("id", "code"):
            found = ours.execute(f"SELECT count(*), sum(code) FROM item WHERE {column} >= 0").fetchone()
            require(found == (total, sum(range(total))), f"a search by {column} finds the count and sum {found}")
        require(not server.problems(), str(server.problems()))


@click.command()
@click.option("--rows", type=click.IntRange(1), default=1_000_000, help="Load so many rows with each client.")
@click.option("--isolation", type=click.Choice(LEVELS), multiple=True, default=LEVELS)
@click.option("--keys", type=click.Choice(KEYS), multiple=True, default=["interleaved"])
@click.option("--table", type=click.Choice(TABLES), multiple=True, default=["filled"])
def main(rows, isolation, keys, table):
    """Check that concurrent loads commit, for each combination of the options, which can be repeated."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    click.echo(f"{'Isolation':16} {'Keys':12} {'Table':7} {'Rows each':>10} {'Time':>9} {'CPU':>9} {'Gateway':>11}")
    for case in product(isolation, keys, table):
        run_case(rows, *case)


if __name__ == "__main__":
    main()
