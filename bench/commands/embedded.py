"""Commands that measure an embedded database."""

import click

from argosy.bench.commands.options import SECONDS_TYPE, json_option, seed_option
from argosy.bench.commands.output import run_and_print


@click.command(short_help="Compare an embedded database with SQLite and LMDB.")
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each store this many times.")
@seed_option
@json_option
def embedded(seconds: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare gets, durable puts and SELECT by key of an embedded database with SQLite and LMDB, in alternating runs.

    `embedded-get` reads a store that was opened again, and `embedded-get-after-load` one that was just loaded.
    """
    from argosy.bench.scenarios.local.embedded import run

    run_and_print(as_json, lambda progress: run(seconds, runs, seed, progress))


@click.command(short_help="Compare the bytes on disk with SQLite and LMDB.")
@click.option("--rows", default=100_000, type=click.IntRange(100), help="Write this many keys or rows.")
@seed_option
@json_option
def space(rows: int, seed: int, as_json: bool) -> None:
    """Compare the size of a closed embedded database with SQLite and LMDB, and show what Argosy's bytes hold.

    \b
    json-1000, json-100  JSON of about that many bytes, under random UUIDs
    deleted              json-100, after all keys are deleted and collected
    sql-row, sql-index   a table that is loaded in order, and what an index adds
    """
    from argosy.bench.scenarios.local.space import run

    run_and_print(as_json, lambda progress: run(rows, seed, progress))


@click.command(short_help="Measure the pause when a shared directory changes owner.")
@click.option("--trials", default=10, type=click.IntRange(1, 100), help="Kill the owner this many times.")
@json_option
def takeover(trials: int, as_json: bool) -> None:
    """Measure the time from the SIGKILL of a shared directory's owner to the next acknowledged write."""
    from argosy.bench.scenarios.local.takeover import run

    run_and_print(as_json, lambda progress: run(trials, progress))
