"""The command line: starts both servers, runs the seeds and reports the differences."""

import signal
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import replace
from itertools import count
from pathlib import Path

import click
import psycopg

from argosy.bench.harness.postgres import PostgresServer
from argosy.bench.results.errors import BenchFailed
from tests.live.postgres.server import running_server
from tests.postgres_differential.comparison import Pair
from tests.postgres_differential.scenario import TABLES, Scenario
from tests.postgres_differential.values import Statement
from tests.sql.support.distortion import DISTORTIONS, distorted_environment
from tests.sql.support.shrinking import shrunk_environment

FAILED_SEEDS_MAX = 5
VERSION_MIN = 15


class Diverged(Exception):
    """The databases may differ, so the rest of the seed cannot be compared."""


def describe(statement, ours, theirs):
    if ours.rows and theirs.rows and not statement.ordered:
        mine, other = Counter(ours.rows), Counter(theirs.rows)
        ours, theirs = replace(ours, rows=tuple(mine - other)), replace(theirs, rows=tuple(other - mine))
    return f"{statement}\n--   Argosy:     {ours}\n--   PostgreSQL: {theirs}"


def run_seed(pair: Pair, seed: int, counts: Counter) -> tuple[list[str], list[str]]:
    """Run one scenario. Returns the differences, and a script of them and of the statements that changed anything."""
    differences, script = [], []

    def execute(statement):
        ours, theirs = pair.answers(statement)
        counts["statements"] += 1
        counts["errors"] += bool(theirs.state)
        counts["results with rows"] += bool(theirs.rows)
        is_read = statement.text.startswith(("SELECT", "WITH")) and theirs.status == "IDLE"
        reason = ours != theirs and pair.explain(statement, ours, theirs)
        if reason:
            counts[f"documented ({reason})"] += 1
        if ours != theirs and not reason:
            differences.append(describe(statement, ours, theirs))
            script.append(differences[-1])
        elif not is_read:
            script.append(str(statement))
        if ours.status != theirs.status or (ours != theirs and not reason and not is_read):
            raise Diverged
        return not theirs.state

    for text in ("ROLLBACK", "RESET search_path", f"DROP TABLE IF EXISTS {', '.join(TABLES)} CASCADE"):
        pair.answers(Statement(text))
    try:
        Scenario(seed, execute).run()
    except Diverged:
        counts["seeds cut short"] += 1
    return differences, script


def start_postgres(cleanup: ExitStack, settings: dict[str, str]) -> PostgresServer:
    try:
        server = cleanup.enter_context(PostgresServer(settings))
    except BenchFailed as error:
        raise click.ClickException(str(error)) from None
    if int(server.version()) < VERSION_MIN:
        raise click.ClickException(f"PostgreSQL {server.version()} is too old; put {VERSION_MIN} or later on the PATH")
    return server


def start_servers(cleanup: ExitStack, plans: str | None = None) -> list[Pair]:
    """Return a pair with an ordinary node, and one with a node whose batches and budgets are tiny."""
    server = start_postgres(cleanup, {"fsync": "off", "jit": "off", "log_min_messages": "fatal"})
    encoder = cleanup.enter_context(psycopg.connect(server.url, autocommit=True))
    # Text sorts by code point, and letter case follows Unicode, as in Argosy.
    encoder.execute("CREATE DATABASE compared TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'")
    theirs = cleanup.enter_context(psycopg.connect(server.url, dbname="compared", autocommit=True))
    pairs = []
    for environment in (plans and distorted_environment(plans), shrunk_environment(2)):
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="argosy-differential-")))
        ours = cleanup.enter_context(running_server(folder, env=environment))
        pairs.append(Pair(cleanup.enter_context(ours.connect()), theirs, encoder))
    click.echo(f"Comparing with PostgreSQL {theirs.info.parameter_status('server_version')}")
    return pairs


@click.command()
@click.option("--seed", type=int, help="Start at this seed, and run only it unless --count or --seconds is given.")
@click.option("--count", "seeds", type=click.IntRange(1), help="Run this many seeds. The default is 50.")
@click.option("--seconds", type=click.FloatRange(0), help="Run fresh seeds, or those from --seed, for this long.")
@click.option("--keep-going", is_flag=True, help="Report all differences, without the statements before them.")
@click.option("--plans", type=click.Choice(DISTORTIONS), help="Force these plans on the node of the even seeds.")
def main(seed, seeds, seconds, keep_going, plans):
    """Run random statements on Argosy and on PostgreSQL, and compare the answers. Odd seeds run with tiny limits."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if seconds is None:
        seeds = seeds or (50 if seed is None else 1)
    first = seed if seed is not None else 1 if seconds is None else int(time.time()) * 1000
    counts, failed = Counter(), []
    with ExitStack() as cleanup:
        pairs, started = start_servers(cleanup, plans), time.monotonic()
        for each in range(first, first + seeds) if seeds else count(first):
            differences, script = run_seed(pairs[each % 2], each, counts)
            counts["seeds"] += 1
            if differences:
                failed.append(each)
                click.echo(f"\n-- Seed {each} failed. Repeat it with: make test-postgres SEED={each}")
                click.echo("\n".join(differences if keep_going else script))
            elif counts["seeds"] % 10 == 0:
                click.echo(f"Seeds {first} to {each}: {counts['statements']} statements")
            is_late = seconds is not None and time.monotonic() - started > seconds
            if is_late or (len(failed) >= FAILED_SEEDS_MAX and not keep_going):
                break
    click.echo("\n" + "\n".join(f"{number:8} {name}" for name, number in counts.most_common()))
    click.echo(f"Failed seeds: {' '.join(map(str, failed))}" if failed else "No differences were found.")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
