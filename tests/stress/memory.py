"""The memory budget: nodes with `--memory 512M` under the mixed load, bulk work, the largest values and snapshots."""

import multiprocessing
import signal
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import click
import psycopg

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.postgres import PostgresServer
from argosy.bench.harness.processes import anonymous_bytes, child_pids
from argosy.bench.results.errors import BenchFailed
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.runtime.remote import admin_client
from tests.live.postgres.server import running_server
from tests.stress.__main__ import SMALL_ROWS
from tests.stress.cases import key_value_cases, sql_cases
from tests.stress.crowd import run_crowd
from tests.stress.server import Server

SAMPLE_SECONDS = 0.02
FLOOD_CLIENTS = 12
FLOOD_SECONDS_MAX = 120.0
REPLICATION_SECONDS_MAX = 300.0


def _sizes(pid: int) -> list[int]:
    """Return the anonymous bytes of a process and of each of its descendants."""
    with suppress(OSError, StopIteration, IndexError):  # The process has ended.
        return [anonymous_bytes(pid), *[size for child in child_pids(pid) for size in _sizes(child)]]
    return []


def _sample(pids: list[int], pipe) -> None:
    """Send the sizes of the largest node at its peak, when asked. A thread would wait too long for the interpreter."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # After Ctrl-C, the parent still asks.
    peak: list[int] = []
    while not pipe.poll(SAMPLE_SECONDS):
        peak = max([peak, *map(_sizes, pids)], key=sum)
    pipe.send(peak)


class Meter:
    def __init__(self, budget: int) -> None:
        self.pids: list[int] = []
        self.failures: list[str] = []
        self._budget = budget

    @contextmanager
    def phase(self, name: str):
        (ours, theirs), started = multiprocessing.Pipe(), time.monotonic()
        sampler = multiprocessing.get_context("fork").Process(target=_sample, args=(self.pids, theirs), daemon=True)
        sampler.start()
        try:
            yield
        finally:
            ours.send(None)
            peak = ours.recv()
            sampler.join()
            parts = " + ".join(str(each >> 20) for each in peak)
            click.echo(f"{name:44} {time.monotonic() - started:5.0f} s {sum(peak) >> 20:5} MiB  ({parts})")
        if not 0 < sum(peak) <= self._budget:
            self.failures.append(f"{name} took {sum(peak) >> 20} MiB")


def run_cases(cases) -> None:
    for case in cases:
        actual, expected = case.run(), case.expected()
        assert actual == expected, f"{case.name} gave {actual!r:.400}, not {expected!r:.400}"


def bulk_sql(connection: psycopg.Connection, rows: int) -> None:
    """Fill, update and sort a table whose index gets its entries in random order."""
    connection.execute("CREATE TABLE bulk (id int PRIMARY KEY, note text); CREATE INDEX ON bulk (note)")
    connection.execute(f"INSERT INTO bulk SELECT n, md5(n::text) FROM generate_series(1, {rows}) n")
    assert connection.execute("UPDATE bulk SET note = md5(note) WHERE id % 5 = 0").rowcount == rows // 5
    assert connection.execute("SELECT count(DISTINCT note || id) FROM bulk").fetchone() == (rows,)
    for _ in range(2):  # The block cache is then full during the later phases.
        assert connection.execute("SELECT count(note), max(id) FROM bulk").fetchone() == (rows, rows)


def flood(address: str, size: int, count: int) -> None:
    """Have many clients write and read values at once. An overloaded node may delay them, but must serve each."""

    def client(number: int) -> None:
        value = bytes([number]) * size
        with argosy.connect(address, timeout=FLOOD_SECONDS_MAX) as db:
            for each in range(count):
                db.put(key := b"flood/%d/%d/%d" % (size, number, each), value)
                assert db.get(key) == value

    with ThreadPoolExecutor(FLOOD_CLIENTS) as pool:
        list(pool.map(client, range(FLOOD_CLIENTS)))


def is_replicated(address: str) -> bool:
    with admin_client(address) as admin:
        status = admin(GetClusterStatus())
    return status.healthy and status.fault_tolerance == 1


def run(meter: Meter, rows: int, memory: str, cleanup: ExitStack) -> list[str]:
    """Run all phases, and return the problems that the nodes have logged."""

    def start(*options: str):
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        node = cleanup.enter_context(running_server(directory, f"--memory={memory}", *options))
        meter.pids.append(node.process.pid)
        return node

    node = start()
    server, db = Server(node), cleanup.enter_context(argosy.connect(node.address))
    cleanup.callback(server.close)
    with PostgresServer({"fsync": "off"}) as postgres, psycopg.connect(postgres.url, autocommit=True) as theirs:
        with meter.phase("loading the tables"), node.connect() as ours:
            cases = sql_cases(ours, theirs, SMALL_ROWS)
            run_cases(each for each in cases if each.name.startswith(("load", "create", "analyze")))
        with meter.phase("the mixed load"):
            run_crowd(server, theirs, SMALL_ROWS)
    with meter.phase(f"SQL on {rows:,} rows"), node.connect() as ours:
        bulk_sql(ours, rows)
    with meter.phase(f"key-value calls on {rows:,} rows"):
        run_cases(key_value_cases(db, rows))
    for _ in range(2):
        start(f"--join={node.address}")
    with meter.phase("copying all ranges to two new nodes"):
        wait_for("three replicas", lambda: is_replicated(node.address), REPLICATION_SECONDS_MAX, pause=1.0)
    for size, count in ((VALUE_BYTES_MAX, 1), (1 << 20, 8)):
        with meter.phase(f"{FLOOD_CLIENTS} clients with values of {size >> 20} MiB"):
            flood(node.address, size, count)
    return server.problems()


@click.command()
@click.option("--rows", type=click.IntRange(SMALL_ROWS), default=1_000_000, help="Do the bulk work on this many rows.")
@click.option("--mib", type=click.IntRange(1), default=512, help="Give each node this budget.")
def main(rows, mib):
    """Check that the anonymous memory of each node, with all its child processes, stays within --memory."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    meter = Meter(mib << 20)
    try:
        with ExitStack() as cleanup:
            problems = run(meter, rows, f"{mib}M", cleanup)
    except BenchFailed as error:
        raise click.ClickException(str(error)) from None
    if failures := meter.failures + problems:
        raise click.ClickException("; ".join(failures))


if __name__ == "__main__":
    main()
