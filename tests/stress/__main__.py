"""The command line: runs every case at each size, and judges how its cost grows."""

import signal
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from itertools import chain
from pathlib import Path

import click
import psycopg

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.postgres import PostgresServer
from argosy.bench.results.errors import BenchFailed
from tests.stress.cases import Case, key_value_cases, sql_cases
from tests.stress.crowd import CONNECTIONS, run_crowd
from tests.stress.server import Cost, Server, capped_server

SMALL_ROWS = 100_000
ALLOWED_FACTOR = 3  # beyond the growth that a case may have; it covers the logarithm of a sort, and spilling
NOISE_SECONDS = 0.25
FLAT_MEMORY_MAX = 150 << 20  # for a case whose memory may not grow, and for what stays after all work
WAIT_SECONDS_MAX = 3.0  # A longer wait behind a single statement is a stall.


def time_excess(case: Case, cost: Cost, small: Cost | None, rows: int) -> str | None:
    """Return a description of the CPU time if it is too long, given that of the small size."""
    factor = ALLOWED_FACTOR * (1 if case.growth == "fixed" else rows / SMALL_ROWS)
    if small is not None and cost.seconds > factor * max(small.seconds, 0.01) + NOISE_SECONDS:
        return f"took {cost.seconds:.2f} s, and {small.seconds:.2f} s at {SMALL_ROWS:,} rows"
    return None


def other_excess(case: Case, cost: Cost) -> str | None:
    """Return a description of the memory or of another connection's wait, if that is too large."""
    if case.growth != "holds" and cost.memory > FLAT_MEMORY_MAX:
        return f"took {cost.memory >> 20} MiB"
    return f"held up another connection for {cost.wait:.1f} s" if cost.wait > WAIT_SECONDS_MAX else None


class Run:
    def __init__(self, only: tuple[str, ...]) -> None:
        self.only = only
        self.failures: list[str] = []
        self.costs: dict[tuple[int, str], Cost] = {}
        self.slow_writes: Counter[str] = Counter()  # The number of nodes on which each took too long.

    def fail(self, text: str) -> None:
        self.failures.append(text)
        click.echo(f"FAILED: {text}")

    def run_case(self, server: Server, case: Case, rows: int) -> None:
        expected = case.expected()
        for attempt in range(2 if case.repeats else 1):
            if attempt or case.name in self.slow_writes:  # Background work may have fallen into the first try.
                server.wait_until_idle()
            try:
                with server.measure() as cost:
                    actual = case.run()
            except (psycopg.Error, argosy.ArgosyError) as error:
                return self.fail(f"{case.name} at {rows:,} rows: {error!r}")
            if actual != expected:
                return self.fail(f"{case.name} at {rows:,} rows gave {actual!r:.400}, not {expected!r:.400}")
            slowness = time_excess(case, cost, self.costs.get((SMALL_ROWS, case.name)), rows)
            if not (problem := slowness or other_excess(case, cost)):
                break
        self.costs[rows, case.name] = cost
        click.echo(f"{rows:9,} {case.name:40} {cost.seconds:6.2f} s {cost.memory >> 20:4} MiB {cost.wait:5.2f} s")
        if slowness and not case.repeats:
            self.slow_writes[case.name] += 1
            if self.slow_writes[case.name] == 1:
                problem = other_excess(case, cost)
        return problem and self.fail(f"{case.name} at {rows:,} rows {problem}")

    def run_sizes(self, postgres: PostgresServer, rows: int) -> None:
        """Run both sizes. A write changes its own input, so its second try needs a new node."""
        for size in sorted({SMALL_ROWS, rows}):
            self.run_size(postgres, size)
        if self.slow_writes:
            click.echo(f"Repeating the large size, because these took too long: {', '.join(self.slow_writes)}")
            self.run_size(postgres, rows)

    def run_size(self, postgres: PostgresServer, rows: int) -> None:
        with ExitStack() as cleanup:
            server = cleanup.enter_context(capped_server(Path(cleanup.enter_context(tempfile.TemporaryDirectory()))))
            ours, db = cleanup.enter_context(server.node.connect()), argosy.connect(server.node.address)
            theirs = cleanup.enter_context(psycopg.connect(postgres.url, autocommit=True))
            theirs.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
            idle_memory = server.memory()
            for case in chain(sql_cases(ours, theirs, rows), key_value_cases(cleanup.enter_context(db), rows)):
                if not self.only or case.name.startswith(("load", "create", "analyze", *self.only)):
                    self.run_case(server, case, rows)
            if rows == SMALL_ROWS and (not self.only or "crowd" in self.only):
                click.echo(f"Running a mixed load from {CONNECTIONS} connections")
                with server.measure() as cost:
                    counts = run_crowd(server, theirs, rows)
                click.echo(f"{dict(counts)}; {cost.memory >> 20} MiB more; longest wait {cost.wait:.2f} s")
            try:
                wait_for("memory to return", lambda: server.memory() < idle_memory + FLAT_MEMORY_MAX)
            except BenchFailed:
                self.fail(f"the idle gateway has {server.memory() >> 20} MiB, and began with {idle_memory >> 20} MiB")
            for problem in server.problems():
                self.fail(problem)


@click.command()
@click.option("--rows", type=click.IntRange(SMALL_ROWS), default=1_000_000, help="Use this as the large size.")
@click.option("--only", multiple=True, help="After the load, run only the cases with this prefix, or `crowd`.")
def main(rows, only):
    """Check the answers, time and memory of ordinary work at two sizes, and of a load from many connections."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    run, started = Run(only), time.monotonic()
    click.echo(f"{'Rows':>9} {'Case':40} {'CPU':>8} {'Memory':>8} {'Others waited':>7}")
    try:
        with PostgresServer({"fsync": "off", "jit": "off", "work_mem": "256MB"}) as postgres:
            run.run_sizes(postgres, rows)
    except BenchFailed as error:
        raise click.ClickException(str(error)) from None
    for (size, name), cost in sorted(run.costs.items(), key=lambda item: -item[1].wait)[:5]:
        click.echo(f"A small query waited {cost.wait:.2f} s behind: {name} at {size:,} rows")
    click.echo("".join(f"FAILED: {each}\n" for each in run.failures), nl=False)
    click.echo(f"{len(run.costs)} cases, {len(run.failures)} failures, {time.monotonic() - started:.0f} s")
    sys.exit(bool(run.failures))


if __name__ == "__main__":
    main()
