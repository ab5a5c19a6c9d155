"""The command line: starts PostgreSQL, runs the histories, and prints each failure as a script for psql."""

import gc
import signal
import sys
import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from itertools import count

import click
import psycopg
import pytest

from tests.postgres_differential.__main__ import FAILED_SEEDS_MAX, start_postgres
from tests.postgres_differential.histories.comparison import compare, shrink
from tests.postgres_differential.histories.generator import ISOLATION_LEVELS, generate
from tests.postgres_differential.histories.reference import SETTINGS, Postgres
from tests.postgres_differential.histories.subjects import sharded_node
from tests.shortcuts.variation import Variation, variation_options
from tests.sql.support.distortion import DISTORTIONS, distort_plans


@click.command()
@click.option("--seed", type=int, help="Start at this seed, and run only it unless --count or --seconds is given.")
@click.option("--count", "seeds", type=click.IntRange(1), help="Run this many histories. The default is 100.")
@click.option("--seconds", type=click.FloatRange(0), help="Run fresh seeds, or those from --seed, for this long.")
@click.option("--keep-going", is_flag=True, help="Report the last step of every failure, without shrinking.")
@click.option("--plans", type=click.Choice(DISTORTIONS), help="Force these plans, or shard all keys.")
@click.option("--isolation", type=click.Choice(sorted(set(ISOLATION_LEVELS))), help="Use only this isolation level.")
@variation_options
def main(seed, seeds, seconds, keep_going, plans, isolation, **chosen):
    """Run random write histories on Argosy and on PostgreSQL, and compare the answers and tables after each step."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if seconds is None:
        seeds = seeds or (100 if seed is None else 1)
    first = seed if seed is not None else 1 if seconds is None else int(time.time()) * 1000
    counts = Counter()
    failed = []
    with ExitStack() as cleanup:
        if plans:
            distort_plans(cleanup.enter_context(pytest.MonkeyPatch.context()), plans)
        server = start_postgres(cleanup, SETTINGS)
        postgres = Postgres(cleanup.enter_context(psycopg.connect(server.url, autocommit=True)))
        node = cleanup.enter_context(sharded_node())
        gc.set_threshold(100_000)  # Planning allocates much, and frequent collections would slow it down.
        started = time.monotonic()
        for each in range(first, first + seeds) if seeds else count(first):
            variation = Variation.of_seed(each, **chosen)
            run = partial(compare, node=node, postgres=postgres, variation=variation)
            failure = run(generate(each, isolation=isolation), counts=counts)
            counts["histories"] += 1
            if failure:
                failed.append(each)
                options = f"--seed {each} {variation.options()}" + (f" --plans '{plans}'" if plans else "")
                options += f" --isolation '{isolation}'" if isolation else ""
                click.echo(f"\n-- Seed {each} failed. Repeat it with: python -m {__package__} {options}")
                if keep_going:
                    click.echo(replace(failure, script=[failure.steps[-1].text]))
                else:
                    click.echo(shrink(failure, partial(run, counts=Counter())))
            elif counts["histories"] % 20 == 0:
                click.echo(f"-- Seeds {first} to {each}: {counts['steps']} steps")
            is_late = seconds is not None and time.monotonic() - started > seconds
            if is_late or (len(failed) >= FAILED_SEEDS_MAX and not keep_going):
                break
    click.echo("\n" + "\n".join(f"{number:8} {name}" for name, number in counts.most_common()))
    click.echo(f"Failed seeds: {' '.join(map(str, failed))}" if failed else "No differences were found.")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
