"""Large transactions: the gateway's peak memory in an UPDATE at two sizes, with readers, a cancellation and a crash."""

import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import click
import psycopg

import argosy
from tests.stress.server import capped_server

MEMORY_RATIO_MAX = 1.5
WAIT_SECONDS_MAX = 3.0
TOTALS = "SELECT count(*), sum(n) FROM big"
# A client that dies as soon as it has written all its intents.
CRASHING_CLIENT = """
import os, sys, argosy
from argosy.txn.client.commit.large import LargeCommit
LargeCommit._refresh_and_commit = lambda *_: os._exit(0)
argosy.connect(sys.argv[1]).run(lambda tx: [tx.put(b"%07d" % n, b"") for n in range(200_000)])
"""


def require(condition: bool, problem: str) -> None:
    if not condition:
        raise click.ClickException(problem)


def run_size(rows: int, isolation: str, has_index: bool) -> int:
    """Update a table of this size on a new node, and return the gateway's peak memory during the statement."""
    with (
        tempfile.TemporaryDirectory() as directory,
        capped_server(Path(directory), *(["--postgres-defaults"] if isolation == "read committed" else [])) as server,
        server.node.connect() as ours,
    ):
        index = "CREATE INDEX ON big (n);" if has_index else ""
        load = f"INSERT INTO big SELECT n, n % 1000, md5(n::text) FROM generate_series(1, {rows}) n"
        ours.execute(f"BEGIN; CREATE TABLE big (id int PRIMARY KEY, n int, note text); {index} {load}; COMMIT")
        count, total = ours.execute(TOTALS).fetchone()
        started = time.monotonic()
        with server.measure(f"SELECT 1 FROM big WHERE id = {rows // 2}") as cost:
            updated = ours.execute("UPDATE big SET n = n + 1").rowcount
        peak, seconds = server.memory("VmHWM"), time.monotonic() - started
        click.echo(f"{rows:11,} {seconds:8.1f} s {peak >> 20:8} MiB {cost.wait:12.2f} s")
        require(updated == count and ours.execute(TOTALS).fetchone() == (count, total + count), "the UPDATE lost rows")
        require(cost.wait < WAIT_SECONDS_MAX, "a reader of the table stalled")
        ours.execute(f"SET statement_timeout = {int(min(seconds, 20) * 600)}")
        try:
            total += ours.execute("UPDATE big SET n = n + 1").rowcount
        except psycopg.errors.QueryCanceled:
            click.echo(f"{'':11} A second UPDATE was cancelled.")
        ours.execute("SET statement_timeout = 0")
        require(ours.execute(TOTALS).fetchone() == (count, total + count), "the cancelled UPDATE changed rows")
        subprocess.run([sys.executable, "-c", CRASHING_CLIENT, server.node.address], check=True)
        with argosy.connect(server.node.address, timeout=30) as db:
            db.put(b"0100000", b"")
            require(db.count() == 1, "a crashed client has left keys")
        require(not server.problems(), str(server.problems()))
        return peak


@click.command()
@click.option("--rows", type=click.IntRange(500_000), default=5_000_000, help="Compare this size with 500,000 rows.")
@click.option("--isolation", type=click.Choice(["serializable", "read committed"]), default="serializable")
@click.option("--index", "has_index", is_flag=True, help="Index the updated column.")
def main(rows, isolation, has_index):
    """Check that the gateway's memory does not grow with the size of a transaction."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    click.echo(f"{'Rows':>11} {'Time':>10} {'Peak memory':>12} {'Readers waited':>14}")
    peaks = [run_size(size, isolation, has_index) for size in sorted({500_000, rows})]
    click.echo(f"The ratio of the peaks is {peaks[-1] / peaks[0]:.2f}.")
    require(peaks[-1] <= MEMORY_RATIO_MAX * peaks[0], f"the ratio is above {MEMORY_RATIO_MAX}")


if __name__ == "__main__":
    main()
