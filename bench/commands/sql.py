"""Commands that measure SQL."""

from itertools import chain

import click

from argosy.bench.commands.options import (
    SECONDS_TYPE,
    json_option,
    seed_option,
)
from argosy.bench.commands.output import run_and_print
from argosy.cli.support.options import StrictFloatRange


@click.command(short_help="Compare embedded SQL with SQLite.")
@click.option("--seconds", default=1.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each store this many times.")
@seed_option
@json_option
def sql(seconds: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare embedded SQL through argosy.dbapi with SQLite, in alternating runs.

    The statements are a SELECT and an UPDATE by primary key, a join of ten rows, an aggregate over 100,000 rows, and a
    bulk load with executemany. SQLite uses a file in WAL mode with synchronous=FULL. Every row read is verified.
    """
    from argosy.bench.scenarios.local.sql import run

    run_and_print(as_json, lambda progress: chain.from_iterable(run(seconds, runs, seed, progress)))


@click.command(short_help="Compare TPC-H-like queries with SQLite.")
@click.option(
    "--scale", default=0.01, type=StrictFloatRange(0.001, 0.5), help="Generate this share of 6 million items."
)
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each query this many times.")
@seed_option
@json_option
def tpch(scale: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare the CPU time of 22 analytical queries in an embedded database with that in SQLite.

    The schema, the data and the queries are modelled on TPC-H, but this is not the official benchmark. Every result is
    checked against SQLite's.
    """
    from argosy.bench.scenarios.local.tpch.scenario import run

    run_and_print(as_json, lambda progress: run(scale, runs, seed, progress))


@click.command("sql-size", short_help="Compare statements on a large table with SQLite.")
@click.option("--rows", default=1_000_000, type=click.IntRange(1_000, 20_000_000), help="Load this many rows.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each statement this many times.")
@click.option("--nodes", default=3, type=click.IntRange(0, 9), help="Start a cluster of this size; 0 skips it.")
@json_option
def sql_size(rows: int, runs: int, nodes: int, as_json: bool) -> None:
    """Compare the CPU time of COUNT(*), a filtered SUM and CREATE INDEX in an embedded database with that in SQLite.

    Then count the bytes that a client of a cluster receives for the filtered SUM, with a tenth of the rows and with
    all of them. Every result is verified.
    """
    from argosy.bench.scenarios.local.sql_size import run

    run_and_print(as_json, lambda progress: run(rows, runs, nodes, progress))
