"""The command line. It needs no PostgreSQL server."""

import sys
from collections import Counter

import click

from tests.postgres_differential.histories.subjects import running_node
from tests.postgres_differential.restarts.comparison import GENERATORS, find_difference
from tests.postgres_differential.restarts.forcing import MODES
from tests.shortcuts.variation import Variation, variation_options

SEED_COUNTS = {"queries": 1, "histories": 8, "sessions": 10}


@click.command()
@click.option("--seed", default=1, help="Start at this seed.")
@click.option("--count", type=click.IntRange(1), help="Run this many seeds of each generator.")
@click.option("--only", type=click.Choice(list(GENERATORS)), help="Use only this generator.")
@variation_options
def main(seed, count, only, **chosen):
    """Restart generated statements at each of their waits, and compare them with runs that have no restarts."""
    counts = Counter()
    with running_node() as node:
        for generator in [only] if only else GENERATORS:
            for each in range(seed, seed + (count or SEED_COUNTS[generator])):
                with Variation.of_seed(each, **chosen).applied():
                    difference = find_difference(node, generator, each, MODES, counts)
                counts["differences"] += bool(difference)
                click.echo(f"--only {generator} --seed {each}: {difference or 'no difference'}")
    click.echo("\n".join(f"{number:8} {name}" for name, number in counts.most_common()))
    sys.exit(bool(counts["differences"]))


if __name__ == "__main__":
    main()
