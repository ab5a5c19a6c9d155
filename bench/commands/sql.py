"""Commands that measure SQL."""

from itertools import chain
from typing import Any

import click

from argosy.bench.commands.options import NODES_MAX, SECONDS_TYPE, json_option, nodes_option, runs_option, seed_option
from argosy.bench.commands.output import rows_of, run_and_print
from argosy.cli.support.options import StrictFloatRange, WholeTimeSpan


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


@click.command(short_help="Compare Argosy with PostgreSQL under pgbench.")
@click.option("--nodes", default=1, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
@click.option("--scale", default=10, type=click.IntRange(1, 200), help="Load this many branches of 100,000 accounts.")
@click.option("--clients", default=8, type=click.IntRange(1, 90), help="Run this many clients.")
@click.option("--seconds", default=5, type=WholeTimeSpan(1, 3600), help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each system this many times.")
@click.option("--seed", default=1, type=click.IntRange(0, 1 << 32), help="Seed the random choices of the clients.")
@click.option("--read-committed", is_flag=True, help="Run both at READ COMMITTED, and Argosy with --postgres-defaults.")
@json_option
def pgbench(as_json: bool, read_committed: bool, **shape: int) -> None:
    """Run pgbench's select-only and TPC-B-like scripts against Argosy and PostgreSQL, alternately.

    Both are started for the benchmark, are serializable by default, and sync every commit. pgbench uses prepared
    statements and retries conflicts. The balances are verified. This needs the programs of PostgreSQL 15 or later.

    The runs begin when the ranges are at rest. With several nodes, each table has a range, and so have the accounts
    of each branch. All clients then use the first node's gateway, and PostgreSQL gets a synchronous standby.
    """
    from argosy.bench.scenarios.pgbench.run import PgbenchParams, run

    params = PgbenchParams(read_committed=read_committed, **shape)
    run_and_print(as_json, lambda progress: rows_of(run(params, progress)))


@click.command("sql-bulk", short_help="Compare COPY and other bulk SQL with PostgreSQL.")
@click.option("--rows", default=300_000, type=click.IntRange(100, 400_000), help="Load this many rows.")
@runs_option
@seed_option
@json_option
def sql_bulk(rows: int, runs: int, seed: int, as_json: bool) -> None:
    """Time COPY, CREATE INDEX, count(*) and the DELETE of every tenth row, on one node and on PostgreSQL in turn.

    The statements run in that order on a new table of four columns. `time_ratio` is Argosy's time divided by
    PostgreSQL's, and `per_second` counts the rows of the whole table. This needs PostgreSQL's programs.

    A filtered count, a grouped sum and a top 20 follow, each on a new table: as a first scan, repeated, and beside 100
    updates a second. PostgreSQL scans with one process.
    """
    from argosy.bench.scenarios.sql_bulk import run

    run_and_print(as_json, lambda progress: run(rows, runs, seed, progress))


@click.command(short_help="Measure a quiet application beside a busy one.")
@click.option(
    "--work",
    multiple=True,
    metavar="KIND",
    type=click.Choice(["chain", "view", "connections", "logins", "scan", "copy", "insert", "size-limit"]),
    help="Run only this kind of work.",
)
@click.option("--rows", default=60_000, type=click.IntRange(10, 60_000), help="Scan, copy and insert this many rows.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Repeat each kind of work for at least this long.")
@json_option
def neighbours(work: tuple[str, ...], rows: int, seconds: float, as_json: bool) -> None:
    """Time the short reads and writes of one user, alone and while another user works on the same node and gateway.

    The kinds of work are a `chain` of WITH queries, new queries on a large `view`, 45 busy `connections`, failing
    `logins`, a `scan`, a `copy`, an `insert` with casts, and writes beyond a `size-limit`.

    `p99_ratio` compares with the time alone. `longest_wait_cpu_ms` is the most CPU time that the gateway used during
    one statement. The command fails if that exceeds 250, or if a statement or a login fails.
    """
    from argosy.bench.harness.postgres import unmet_requirement

    if reason := unmet_requirement(with_server=False):
        raise click.ClickException(reason)
    from argosy.bench.scenarios.neighbours.run import run

    run_and_print(as_json, lambda progress: run(work, rows, seconds, progress))


@click.command(short_help="Run a benchmark derived from TPC-C.")
@nodes_option
@click.option("--warehouses", default=4, type=click.IntRange(1, 1_000), help="Load this many warehouses per node.")
@click.option("--clients", default=8, type=click.IntRange(1, 90), help="Run this many clients per node.")
@click.option(
    "--scale",
    default=0.01,
    type=StrictFloatRange(0.001, 1),
    help="Load this share of 100,000 items, and of 3,000 customers and orders per district.",
)
@click.option(
    "--isolation",
    multiple=True,
    type=click.Choice(["read-committed", "serializable"]),
    help="Run only at this isolation level.",
)
@click.option(
    "--peer",
    type=click.Choice(["postgresql"]),
    help="Alternate with PostgreSQL and a synchronous standby, and print the ratios.",
)
@click.option("--processes", default=1, type=click.IntRange(1, 256), help="Send the load from this many processes.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@seed_option
@json_option
def tpcc(as_json: bool, isolation: tuple[str, ...], peer: str | None, **options: Any) -> None:
    """Run the five transactions of TPC-C over PostgreSQL's protocol, at READ COMMITTED and at SERIALIZABLE.

    The benchmark is derived from TPC-C. Its figures are not official results, and cannot be compared with those: the
    clients do not pause, and the tables are scaled down. `per_second` counts all five transactions, and conflicts are
    retried. TPC-C's consistency conditions are checked at the end.

    To measure 3, 6 and 9 nodes with equal CPU shares, run `argosy bench scaling --workload tpcc`.
    """
    from argosy.bench.scenarios.tpcc.database import TpccShape
    from argosy.bench.scenarios.tpcc.run import ISOLATION_LEVELS, TpccParams, run

    shape = TpccShape(options.pop("warehouses"), options.pop("clients"), options.pop("scale"))
    levels = tuple(dict.fromkeys(each.replace("-", " ") for each in isolation)) or ISOLATION_LEVELS
    params = TpccParams(shape, isolation_levels=levels, with_postgres=peer is not None, **options)
    run_and_print(as_json, lambda progress: rows_of(run(params, progress)))


@click.command("table-watch", short_help="Compare a table watch with a watch on keys.")
@click.option("--events", default=15_000, type=click.IntRange(1), help="Write this many changes for each watch.")
@click.option("--runs", default=5, type=click.IntRange(1), help="Measure each watch this many times.")
@json_option
def table_watch(events: int, runs: int, as_json: bool) -> None:
    """Compare the events per second of a table watch and of a watch on keys, in alternating runs.

    Both catch up on the same transactions, of 1 and of 100 rows, embedded and as a client of one node.
    """
    from argosy.bench.scenarios.local.table_watch import run

    run_and_print(as_json, lambda progress: run(events, runs, progress))
