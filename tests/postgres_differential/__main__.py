"""The command line: starts both servers, runs the seeds and reports the differences."""

import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import cache, partial
from itertools import count, groupby

import click
import psycopg

from argosy.bench.harness.postgres import PostgresServer
from argosy.bench.results.errors import BenchFailed
from tests.postgres_differential.comparison import Pair
from tests.postgres_differential.nodes import BLOCK_SEEDS, Node, Setup
from tests.postgres_differential.scenario import TABLES, Scenario
from tests.postgres_differential.values import Statement
from tests.shortcuts.selection import selection_options, take_failures
from tests.sql.optimizer.coverage import CHOICES
from tests.sql.support.distortion import DISTORTIONS

FAILED_SEEDS_MAX = 5
VERSION_MIN = 15
ISOLATION_LEVELS = ("serializable", "repeatable read", "read committed")


class Diverged(Exception):
    """The databases may differ, so the rest of the seed cannot be compared."""


def describe(statement, ours, theirs):
    if ours.rows and theirs.rows and not statement.ordered:
        mine, other = Counter(ours.rows), Counter(theirs.rows)
        ours, theirs = replace(ours, rows=tuple(mine - other)), replace(theirs, rows=tuple(other - mine))
    return f"{statement}\n--   Argosy:     {ours}\n--   PostgreSQL: {theirs}"


def run_seed(node: Node, pair: Pair, seed: int, counts: Counter, choices: Counter) -> tuple[list[str], list[str]]:
    """Run one scenario. Returns the differences, and a script of them and of the statements that changed anything."""
    differences, script = [], []

    def execute(statement):
        ours, theirs = pair.answers(statement)
        counts["statements"] += 1
        counts["errors"] += bool(theirs.state)
        counts["results with rows"] += bool(theirs.rows)
        is_read = statement.text.startswith(("SELECT", "WITH")) and theirs.status == "IDLE"
        reason = ours != theirs and pair.explain(statement, ours, theirs)
        planned = node.take_choices()
        if ours == theirs and not theirs.state:
            choices.update(planned)
        if reason:
            counts[f"documented ({reason})"] += 1
        if ours != theirs and not reason:
            differences.append(f"-- Statement {counts['statements']}:\n{describe(statement, ours, theirs)}")
            script.append(differences[-1])
        elif not is_read:
            script.append(str(statement))
        if ours.status != theirs.status or (ours != theirs and not reason and not is_read):
            raise Diverged
        return not theirs.state

    for text in ("ROLLBACK", "RESET search_path", f"DROP TABLE IF EXISTS {', '.join(TABLES)} CASCADE"):
        pair.answers(Statement(text))
    try:
        execute(Statement(f"SET default_transaction_isolation = '{ISOLATION_LEVELS[seed % len(ISOLATION_LEVELS)]}'"))
        Scenario(seed, execute).run()
    except Diverged:
        counts["seeds cut short"] += 1
    if failures := take_failures(node.audit_report):
        differences.append(failures)
        script.append(failures)
    return differences, script


def start_postgres(cleanup: ExitStack, settings: dict[str, str]) -> PostgresServer:
    try:
        server = cleanup.enter_context(PostgresServer(settings))
    except BenchFailed as error:
        raise click.ClickException(str(error)) from None
    if int(server.version()) < VERSION_MIN:
        raise click.ClickException(f"PostgreSQL {server.version()} is too old; put {VERSION_MIN} or later on the PATH")
    return server


def connect_postgres(cleanup: ExitStack) -> tuple[psycopg.Connection, psycopg.Connection]:
    """Start PostgreSQL. Returns the connection to compare with, and one that encodes parameters."""
    server = start_postgres(cleanup, {"fsync": "off", "jit": "off", "log_min_messages": "fatal"})
    encoder = cleanup.enter_context(psycopg.connect(server.url, autocommit=True))
    # Text sorts by code point, and letter case follows Unicode, as in Argosy.
    encoder.execute("CREATE DATABASE compared TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'")
    theirs = cleanup.enter_context(psycopg.connect(server.url, dbname="compared", autocommit=True))
    click.echo(f"Comparing with PostgreSQL {theirs.info.parameter_status('server_version')}")
    return theirs, encoder


def with_nodes(seeds: Iterable[int], setup_of: Callable[[int], Setup]) -> Iterator[tuple[int, Node]]:
    """Yield each seed with its node. The nodes of a block of seeds stop at its end."""
    for _, block in groupby(seeds, lambda seed: seed // BLOCK_SEEDS):
        with ExitStack() as cleanup:
            node_for = cache(partial(Node, cleanup))
            for seed in block:
                yield seed, node_for(setup_of(seed))


def report(counts: Counter, choices: Counter, coverage: int) -> bool:
    """Print the counts, and return whether each rule and alternative was compared often enough."""
    click.echo("\nStatements that succeeded with a new plan, by the rules and alternatives in it:")
    click.echo("\n".join(f"{choices[name]:8} {name}" for name in CHOICES))
    click.echo("\n" + "\n".join(f"{number:8} {name}" for name, number in counts.most_common()))
    if rare := [name for name in CHOICES if choices[name] < coverage]:
        click.echo(f"These were in fewer than {coverage} statements, so run more seeds: {', '.join(rare)}")
    return not rare


@click.command()
@click.option("--seed", type=int, help="Start at this seed, and run only it unless --count or --seconds is given.")
@click.option("--count", "seeds", type=click.IntRange(1), help="Run this many seeds. The default is 16.")
@click.option("--seconds", type=click.FloatRange(0), help="Run fresh seeds, or those from --seed, for this long.")
@click.option("--keep-going", is_flag=True, help="Report all differences, without the statements before them.")
@click.option("--plans", type=click.Choice(DISTORTIONS), help="Force these plans. By default, the seed chooses.")
@click.option("--coverage", default=0, help="Fail unless each rule and alternative was in this many statements.")
@selection_options
def main(seed, seeds, seconds, keep_going, plans, coverage, off, audit):
    """Run random statements on Argosy and on PostgreSQL, and compare the answers. Odd seeds run with tiny limits."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if seconds is None:
        seeds = seeds or (16 if seed is None else 1)
    first = seed if seed is not None else 1 if seconds is None else int(time.time()) * 1000
    counts, choices, failed = Counter(), Counter(), []
    setup_of = partial(Setup.of_seed, plans=plans, off=off, audit=audit)
    with ExitStack() as cleanup:
        theirs, encoder = connect_postgres(cleanup)
        started = time.monotonic()
        runs = with_nodes(range(first, first + seeds) if seeds else count(first), setup_of)
        for each, node in cleanup.enter_context(closing(runs)):
            differences, script = run_seed(node, Pair(node.connection, theirs, encoder), each, counts, choices)
            counts["seeds"] += 1
            if differences:
                failed.append(each)
                command = f"python -m tests.postgres_differential --seed {each} {setup_of(each).options()}"
                click.echo(f"\n-- Seed {each} failed. Repeat it with: {command}")
                click.echo("\n".join(differences if keep_going else script))
            else:
                click.echo(f"Seeds {first} to {each}: {counts['statements']} statements")
            is_late = seconds is not None and time.monotonic() - started > seconds
            if is_late or (len(failed) >= FAILED_SEEDS_MAX and not keep_going):
                break
    is_covered = report(counts, choices, coverage)
    click.echo(f"Failed seeds: {' '.join(map(str, failed))}" if failed else "No differences were found.")
    sys.exit(bool(failed) or not is_covered)


if __name__ == "__main__":
    main()
