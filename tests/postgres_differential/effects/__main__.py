"""The command line: starts PostgreSQL, runs the statements of each seed, and prints those that differ."""

import gc
import signal
import sys
import time
from collections import Counter
from contextlib import ExitStack
from itertools import count
from random import Random

import click
import psycopg
import pytest

from tests.postgres_differential.__main__ import FAILED_SEEDS_MAX, start_postgres
from tests.postgres_differential.effects.comparison import calls, find_difference, hidden_from_planner, observe
from tests.postgres_differential.effects.generator import EXACT, generate_setup, generate_statement
from tests.postgres_differential.histories.reference import Postgres
from tests.postgres_differential.histories.subjects import Subject, sharded_node
from tests.sql.support.distortion import DISTORTIONS, distort_plans

SEED_STATEMENTS = 100


def run_seed(seed: int, argosy: Subject, postgres: Subject, counts: Counter) -> list[str]:
    """Run a seed on two empty databases. Returns a script with the statements that differ, if any do."""
    rng = Random(seed)
    setup = generate_setup(rng)
    for subject in (argosy, postgres):
        outcome = subject.send(setup)
        assert not outcome.state, outcome.message
    failures = []
    for _ in range(SEED_STATEMENTS):
        statement = generate_statement(rng)
        ours = observe(argosy, statement)
        theirs = observe(postgres, statement)
        if find_difference(ours, theirs):
            counts["compared again without PostgreSQL's rewrites"] += 1
            theirs = observe(postgres, hidden_from_planner(statement))
        counts["statements"] += 1
        counts["failed on both"] += bool(ours.state and theirs.state)
        counts["failed on only one"] += bool(ours.state) != bool(theirs.state)
        counts["exact calls"] += len(calls(ours, EXACT))
        if difference := find_difference(ours, theirs):
            failures.append(f"{statement}; -- {difference}")
    return [f"{setup};", *sorted(failures, key=len)] if failures else []


@click.command()
@click.option("--seed", type=int, help="Start at this seed, and run only it unless --count or --seconds is given.")
@click.option("--count", "seeds", type=click.IntRange(1), help="Run this many seeds. The default is 30.")
@click.option("--seconds", type=click.FloatRange(0), help="Run fresh seeds, or those from --seed, for this long.")
@click.option("--keep-going", is_flag=True, help="Go on however many seeds fail.")
@click.option("--plans", type=click.Choice(DISTORTIONS), help="Force these plans, or shard all keys.")
def main(seed, seeds, seconds, keep_going, plans):
    """Run 100 statements with effects for each seed on Argosy and PostgreSQL, and compare errors, calls and tables."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if seconds is None:
        seeds = seeds or (30 if seed is None else 1)
    first = seed if seed is not None else 1 if seconds is None else int(time.time()) * 1000
    counts = Counter()
    failed = []
    with ExitStack() as cleanup:
        if plans:
            distort_plans(cleanup.enter_context(pytest.MonkeyPatch.context()), plans)
        server = start_postgres(cleanup, {"fsync": "off", "jit": "off", "log_min_messages": "fatal"})
        postgres = Postgres(cleanup.enter_context(psycopg.connect(server.url, autocommit=True)))
        node = cleanup.enter_context(sharded_node())
        gc.set_threshold(100_000)  # Planning allocates much, and frequent collections would slow it down.
        started = time.monotonic()
        for each in range(first, first + seeds) if seeds else count(first):
            postgres.reset()
            with node.new_subject() as argosy:
                script = run_seed(each, argosy, postgres, counts)
            if script:
                failed.append(each)
                options = f"--seed {each}" + (f" --plans '{plans}'" if plans else "")
                click.echo(f"\n-- Seed {each} failed. Repeat it with: python -m {__package__} {options}")
                click.echo("\n".join(script))
            elif each % 10 == 0:
                click.echo(f"-- Seeds {first} to {each}: {counts['statements']} statements")
            is_late = seconds is not None and time.monotonic() - started > seconds
            if is_late or (len(failed) >= FAILED_SEEDS_MAX and not keep_going):
                break
    click.echo("\n" + "\n".join(f"{number:8} {name}" for name, number in counts.items()))
    click.echo(f"Failed seeds: {' '.join(map(str, failed))}" if failed else "No differences were found.")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
