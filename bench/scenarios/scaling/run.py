"""The command `argosy bench scaling`, and its section of the report."""

from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Any

import click
from click.core import ParameterSource

from argosy.bench.command.options import (
    SECONDS_TYPE,
    json_option,
    parse_cluster_sizes,
    reject_ignored_options,
    seed_option,
    share_option,
)
from argosy.bench.command.output import plot_option, rows_of, run_and_print
from argosy.bench.command.section import CLIENT_COLUMNS, ID_COLUMNS, RowBatches, Section, available_baseline
from argosy.bench.harness.admin import ExistingCluster
from argosy.bench.harness.postgres import unmet_requirement
from argosy.bench.results.console import ProgressFn, print_notice
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.scaling import duration, existing, sql, throughput
from argosy.bench.scenarios.scaling.measurement import REALISTIC_INFLIGHT, REALISTIC_RANGES, ScalingParams
from argosy.bench.scenarios.scaling.summary import scaling_tables
from argosy.bench.workloads.spread import SPREAD_WORKLOADS
from argosy.cli.support.options import TimeSpan

WORKLOAD_NAMES = tuple(SPREAD_WORKLOADS)
SQL_WORKLOAD_NAMES = tuple(sql.WORKLOADS)
EXTRA_SECONDS = 60.0
SIZES = (1, 3, 6, 9)  # The idle clusters use some CPU too, so more sizes would saturate a machine with two cores.
REALISTIC = ScalingParams(SIZES, ranges=REALISTIC_RANGES, inflight=REALISTIC_INFLIGHT, realistic=True)
SHORT_SCALING = replace(REALISTIC, sizes=(3, 9), etcd_sizes=(3, 7), workloads=("put",), seconds=2.0, extra_seconds=30.0)
FULL_SCALING = replace(
    REALISTIC, sql_sizes=(3, 9), workloads=(*REALISTIC.workloads, *sql.WORKLOADS), runs=5, extra_seconds=60.0
)


@click.command("scaling", short_help="Measure how throughput grows from 1 to 9 nodes.")
@click.option(
    "--nodes", "sizes", default="1,3,5,7,9", callback=parse_cluster_sizes, help="Measure these cluster sizes."
)
@click.option(
    "--workload",
    "workloads",
    multiple=True,
    type=click.Choice([*WORKLOAD_NAMES, *SQL_WORKLOAD_NAMES]),
    help="Run only this workload. May be repeated. The last three run only on request, by default on 3, 6 and 9 nodes.",
)
@click.option(
    "--realistic",
    is_flag=True,
    help="Let the cluster place the ranges, send random keys through the client library, and add the latency at half "
    "load. Changes the defaults to --ranges 32 --inflight 48.",
)
@share_option
@click.option(
    "--peer", type=click.Choice(["etcd"]), help="Also run puts, gets and transfers on etcd, under the same cap."
)
@click.option(
    "--members", "etcd_sizes", default="3,5,7", callback=parse_cluster_sizes, help="Measure these sizes of etcd."
)
@click.option("--connect", metavar="ADDRESSES", help="Measure this running cluster: HOST:PORT, separated by commas.")
@click.option(
    "--tls-dir", type=click.Path(exists=True, file_okay=False), help="Use the client certificate in this directory."
)
@click.option("--processes", default=1, type=click.IntRange(1, 256), help="Send the load from this many processes.")
@click.option("--ranges", default=2, type=click.IntRange(1, 64), help="Create this many ranges per node.")
@click.option(
    "--inflight",
    default=256,
    type=click.IntRange(1, 1024),
    help="Keep this many puts in flight per node. Gets use twice that, YCSB a quarter and transfers an eighth, "
    "or as many with --realistic.",
)
@click.option(
    "--seconds",
    default=2.0,
    type=SECONDS_TYPE,
    help="Make each run this long, or four times as long for tpcc and for transfers with --realistic.",
)
@click.option(
    "--runs",
    default=3,
    type=click.IntRange(1),
    help="Report the mean of this many runs. The sizes take turns.",
)
@click.option(
    "--extra-seconds",
    type=TimeSpan(),
    help="Add runs for up to this long per workload while the speed-up is unreliable.  [default: 60, or 0 with --runs]",
)
@click.option(
    "--settle", default=90.0, type=SECONDS_TYPE, help="Give insert and tpcc-auto this many seconds to balance."
)
@click.option("--keep-going", is_flag=True, help="Go on even if this machine is saturated.")
@seed_option
@plot_option("scaling")
@json_option
def scaling_command(as_json: bool, peer: str | None, connect: str | None, tls_dir: str | None, **options: Any) -> None:
    """Measure puts, gets, two-range transfers and YCSB A by cluster size, with the same CPU share for every node.

    Each node, with its child processes, is paused whenever it has used up its share, so a larger cluster has more CPU.
    This needs no root. The speed-up is relative to three nodes, because a single node keeps only one copy. `limit`
    names the bottleneck, which should be "cap", the nodes' shares. With --json or in a pipe, `share_used` is what each
    node really used, and `limited_by_load` is true if the load or this machine could not keep up.

    The benchmark stops and says why if other programs leave too little CPU, at the start or during the runs.

    The defaults show the best case: few ranges, placed by hand, and large batches. With --realistic, a second table
    gives the latency of an open loop at half of each rate, with the cap and without it. `cap adds` is the difference
    between the medians, or unknown if the machine was saturated. `efficiency` is the speed-up divided by the growth in
    nodes.

    The workload tpcc is that of `argosy bench tpcc`. It is derived from TPC-C, and gives no official result. Its
    ranges are placed by hand, and those of tpcc-auto by the cluster. The workload insert adds rows to a table with a
    serial key and a time index, both hash-sharded, and also leaves the placement to the cluster.

    With --connect, the workloads run on an existing cluster, without a cap. They saturate it, so other clients will be
    slower meanwhile. The benchmark splits and writes only under a random prefix, changes no settings, and deletes its
    keys at the end, also after Ctrl-C. The cluster merges the empty ranges later.

    \b
    Examples:
      argosy bench scaling --realistic --nodes 3,6,9 --workload put --plot scaling.png
      argosy bench scaling --nodes 3,9 --workload put --peer etcd
      argosy bench scaling --workload tpcc
      argosy bench scaling --connect db1:4480 --tls-dir certs --processes 8
    """
    if connect is None:
        reject_ignored_options(("tls_dir",), "without --connect")
        reject_ignored_options(() if peer else ("etcd_sizes",), "without --peer")
    else:
        reject_ignored_options(
            ("sizes", "share", "peer", "etcd_sizes", "settle", "realistic", "extra_seconds", "keep_going"),
            "with --connect",
        )
        for name in SQL_WORKLOAD_NAMES:
            if name in options["workloads"]:
                raise click.UsageError(f"--workload {name} cannot be used with --connect")
    _run_scaling(_scaling_params(peer, **options), connect, tls_dir, as_json)


def _run_scaling(params: ScalingParams, connect: str | None, tls_dir: str | None, as_json: bool) -> None:
    """Announce how long the benchmark will take, and run it."""
    stages = duration.stages(params) if connect is None else [duration.existing_cluster_stage(params)]
    countdown = duration.Countdown(stages)
    print_notice(f"This will take {countdown.remaining()}, or longer on a slow machine.")

    def measure(progress: Callable[[str], None]) -> Iterable[ResultRow]:
        progress = countdown.added_to(progress)
        if connect is None:
            return rows_of(throughput.run(params, progress, countdown.end_stage))
        return existing.run(ExistingCluster(connect, tls_dir), params, print_notice, progress)

    run_and_print(as_json, measure, scaling_tables)


def _scaling_params(peer: str | None, **options: Any) -> ScalingParams:
    """Return the parameters, with the defaults that depend on other options."""
    context = click.get_current_context()
    options["workloads"] = tuple(dict.fromkeys(options["workloads"] or WORKLOAD_NAMES))
    options["etcd_sizes"] = options["etcd_sizes"] if peer else ()
    if context.get_parameter_source("sizes") is ParameterSource.COMMANDLINE:
        options["sql_sizes"] = options["sizes"]
    if options["extra_seconds"] is None:
        has_runs = context.get_parameter_source("runs") is not ParameterSource.DEFAULT
        options["extra_seconds"] = 0.0 if has_runs else EXTRA_SECONDS
    for name, value in (("ranges", REALISTIC_RANGES), ("inflight", REALISTIC_INFLIGHT)):
        if options["realistic"] and context.get_parameter_source(name) is ParameterSource.DEFAULT:
            options[name] = context.params[name] = value  # The output records the context's parameters.
    return ScalingParams(**options)


def _run_section(params: ScalingParams, seed: int, progress: ProgressFn) -> RowBatches:
    params = replace(params, seed=seed, etcd_sizes=params.etcd_sizes if available_baseline() else ())
    if unmet_requirement(with_server=False):
        params = replace(params, workloads=tuple(each for each in params.workloads if each not in sql.WORKLOADS))
    with closing(throughput.run(params, progress)) as batches:
        yield from batches


SECTION = Section(
    "scaling",
    "Throughput by cluster size",
    (
        "Every node, with its child processes, gets the same small share of a core, and is paused whenever it has "
        "used that up. A larger cluster therefore has more CPU, as it would on more machines. Each node adds 32 "
        "ranges with three replicas, and the same number of requests in flight. The cluster places the ranges, "
        "and the client library sends requests for random keys. An open loop then offers half of each rate, with "
        "the cap and without it. "
        "The sizes take turns in several rounds. A line joins the means, each dot is one run, and the band spans "
        "the slowest and the fastest. A short run measures only puts; the option --full adds gets, transfers "
        "between two ranges, YCSB A, inserts with a serial key, and a workload that is derived from TPC-C and "
        "gives no official result. Only the ranges of tpcc are placed by hand.",
        "etcd has the same cap, keys and values. Its requests go to all members, and the better of two "
        "concurrencies counts. It is one Raft group, so every member stores every write: seven members keep seven "
        "copies and survive three failures, while Argosy keeps three copies and a range survives one. The section "
        "on single reads and writes compares puts on three uncapped nodes, for one range and for 100.",
        "The figures show the shape of the curve, not the speed of real machines. The nodes share one disk and "
        "have no network between them. The pauses add latency and make batches larger. Work that the kernel does "
        "in its own threads is not charged to a node. The single node writes each put once instead of three times.",
    ),
    ID_COLUMNS
    | {"nodes": "nodes", "per_second": "per second", "per_second_min": "min", "per_second_max": "max"}
    | {"per_second_margin": "95% interval, ±", "p50_us": "p50 µs"}
    | {"half_load_p50_us": "p50 µs at half load", "uncapped_p50_us": "the same, uncapped"}
    | {"share": "share allowed", "share_used": "share used, by node"}
    | CLIENT_COLUMNS
    | {"retries": "retries", "elections": "elections", "failed": "failed", "limit": "bottleneck"},
    5.0,  # It runs in any case, and a time limit keeps the workloads that it has finished.
    partial(_run_section, SHORT_SCALING),
    "scaling",
    baselines=("etcd",),
    full_run=partial(_run_section, FULL_SCALING),
)
