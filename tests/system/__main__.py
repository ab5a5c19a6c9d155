"""The command line of the system test."""

import secrets

import click

from tests.system.run import run_system


@click.command()
@click.option("--seed", type=int, default=lambda: secrets.randbelow(1_000_000), help="Repeat the work of this seed.")
@click.option("--seconds", default=300.0, show_default=True, help="Start rounds for this long, or until all cases ran.")
@click.option("--nodes", type=click.IntRange(min=1), default=3, show_default=True, help="Start this many nodes.")
@click.option("--audit", is_flag=True, help="Audit the caches of the nodes and their gateways.")
@click.option("--no-schedule", is_flag=True, help="Leave out `--backup-to`, which delays garbage collection.")
def main(seed, seconds, nodes, audit, no_schedule):
    """Load, change and restore tables on real nodes, and compare them with a model after garbage collection."""
    print(f"`python -m tests.system --seed {seed}` repeats this work, but not its timing", flush=True)
    run_system(seed, seconds, nodes, audit=audit, has_schedule=not no_schedule)
    print("passed")


if __name__ == "__main__":
    main()
