"""Commands that measure throughput and cost by cluster size, and the balancing of load."""

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from argosy.bench.commands.options import (
    NODES_MAX,
    SECONDS_TYPE,
    json_option,
    operation_options,
    parse_cluster_sizes,
    reject_ignored_options,
    seed_option,
)
from argosy.bench.commands.output import plot_option, rows_of, run_and_print
from argosy.bench.results.statistics import ResultRow
from argosy.cli.support.options import StrictFloatRange, TimeSpan, WholeTimeSpan

if TYPE_CHECKING:
    from argosy.bench.scenarios.scaling.measurement import ScalingParams

WORKLOAD_NAMES = ("put", "get", "transfer", "ycsb-A")
SQL_WORKLOAD_NAMES = ("insert", "tpcc", "tpcc-auto")
SIMULATED_NODES_MAX = 1024
EXTRA_SECONDS = 60.0
share_option = click.option(
    "--share",
    type=StrictFloatRange(0.02, 1),
    help="Give each node this share of a core.  [default: 60% of the cores, divided by 9; at most 0.5]",
)


@click.command(short_help="Measure how throughput grows from 1 to 9 nodes.")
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
def scaling(as_json: bool, peer: str | None, connect: str | None, tls_dir: str | None, **options: Any) -> None:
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


def _run_scaling(params: "ScalingParams", connect: str | None, tls_dir: str | None, as_json: bool) -> None:
    """Announce how long the benchmark will take, and run it."""
    from argosy.bench.harness.admin import ExistingCluster
    from argosy.bench.results.console import print_notice
    from argosy.bench.scenarios.scaling import duration, existing, throughput
    from argosy.bench.scenarios.scaling.summary import scaling_tables

    stages = duration.stages(params) if connect is None else [duration.existing_cluster_stage(params)]
    countdown = duration.Countdown(stages)
    print_notice(f"This will take {countdown.remaining()}, or longer on a slow machine.")

    def measure(progress: Callable[[str], None]) -> Iterable[ResultRow]:
        progress = countdown.added_to(progress)
        if connect is None:
            return rows_of(throughput.run(params, progress, countdown.end_stage))
        return existing.run(ExistingCluster(connect, tls_dir), params, print_notice, progress)

    run_and_print(as_json, measure, scaling_tables)


def _scaling_params(peer: str | None, **options: Any) -> "ScalingParams":
    """Return the parameters, with the defaults that depend on other options."""
    from argosy.bench.scenarios.scaling.measurement import REALISTIC_INFLIGHT, REALISTIC_RANGES, ScalingParams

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


@click.command(short_help="Compare the data plane with the control plane.")
@click.option(
    "--nodes",
    "sizes",
    default="3,6,9",
    callback=partial(parse_cluster_sizes, least=3),
    help="Count the requests at these cluster sizes.",
)
@share_option
@click.option(
    "--seconds", default=4.0, type=SECONDS_TYPE, help="Make each run and each phase of the outages this long."
)
@seed_option
@plot_option("planes")
@json_option
def planes(sizes: tuple[int, ...], share: float | None, seconds: float, seed: int, as_json: bool) -> None:
    """Count the requests to the ranges and to the placement driver by cluster size, and then kill the latter.

    The counts come from the nodes' metrics, under the puts and transfers of `argosy bench scaling`. On six nodes, the
    placement driver then loses its leader, and later its quorum, while all replicas of the data keep running. The
    output has the longest pause of each kind of operation. A terminal and --plot also show when each succeeded.
    """
    from argosy.bench.scenarios.planes.run import run
    from argosy.bench.scenarios.planes.summary import planes_tables
    from argosy.bench.scenarios.scaling.measurement import ScalingParams

    params = ScalingParams(sizes=sizes, share=share or 0.0, seconds=seconds, seed=seed)
    run_and_print(as_json, lambda progress: rows_of(run(params, progress)), planes_tables)


@click.command(short_help="Measure throughput while 3 nodes grow to 6.")
@click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX - 1), help="Start with this many nodes.")
@click.option("--add", "added", default=3, type=click.IntRange(1, NODES_MAX - 1), help="Add this many nodes.")
@click.option("--ranges", default=12, type=click.IntRange(2, 1024), help="Spread the keys over this many ranges.")
@click.option("--inflight", default=768, type=click.IntRange(1, 8192), help="Keep this many puts in flight.")
@share_option
@click.option("--calm", default=10, type=WholeTimeSpan(1), help="Measure this many seconds before and after.")
@click.option("--seconds", default=90.0, type=SECONDS_TYPE, help="Stop this long after the growth, at the latest.")
@seed_option
@plot_option("elasticity")
@json_option
def elasticity(as_json: bool, **options: Any) -> None:
    """Measure the throughput of puts while nodes join, with the same CPU share for every node.

    The load is the same throughout, and the cluster moves ranges to the new nodes by itself. With --json, the row has a
    timeline with one point per second.
    """
    if options["nodes"] + options["added"] > NODES_MAX:
        raise click.UsageError(f"--nodes and --add must not exceed {NODES_MAX} together")
    from argosy.bench.scenarios.scaling.elasticity import ElasticityParams, run

    run_and_print(as_json, partial(run, ElasticityParams(**options)))


@click.command("simulated-scale", short_help="Count the work per node in large simulated clusters.")
@click.option(
    "--nodes",
    "sizes",
    default="16,64,256",
    callback=partial(parse_cluster_sizes, least=3, most=SIMULATED_NODES_MAX),
    help="Simulate these cluster sizes.",
)
@click.option("--inflight", default=32, type=click.IntRange(1, 256), help="Keep this many puts in flight per node.")
@click.option(
    "--apart-from",
    default=128,
    type=click.IntRange(4),
    help="From this size on, start with no ranges on the timestamp oracle's node, as balancing by load would leave it.",
)
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each real calibration run this long.")
@seed_option
@plot_option("simulated")
@json_option
def simulated_scale(as_json: bool, **options: Any) -> None:
    """Run the real node code in the simulator under a load of puts, and count the work of each node.

    Each simulated node has one core, and is charged for its frames and bytes. The costs come from two short runs on
    real nodes. The output gives the share of the placement driver, and the cluster size at which timestamp requests
    would fill its leader's core. All figures but the calibration are simulated, not measured.
    """
    from argosy.bench.scenarios.scaling.simulated.run import SimulatedParams, run

    run_and_print(as_json, partial(run, SimulatedParams(**options)))


@click.command(short_help="Measure the cost of a request with 1 to 9 nodes.")
@click.option(
    "--nodes",
    "sizes",
    default="1,3,5,7,9",
    callback=parse_cluster_sizes,
    help="Measure these cluster sizes, in this order.",
)
@click.option("--connections", default=16, type=click.IntRange(1, 512), help="Open this many TCP connections per node.")
@click.option(
    "--inflight", default=16, type=click.IntRange(1, 1024), help="Keep this many requests in flight per connection."
)
@click.option("--ranges", default=2, type=click.IntRange(1, 64), help="Create this many ranges per node.")
@operation_options
@click.option("--seconds", default=3.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many runs per size.")
@seed_option
@plot_option("scale")
@json_option
def scale(as_json: bool, **shape: Any) -> None:
    """Measure throughput, latency and CPU time for several cluster sizes.

    All nodes and the load share this machine's cores, so throughput cannot grow with the cluster. The benchmark shows
    whether a request costs more in a larger cluster: `per_cpu_second` is the number of requests per CPU second of all
    nodes together.

    `cores_of_nodes`, `cores_of_load` and `cores_of_others` give the cores used by the nodes, the load generator and
    other programs. `limit` names the bottleneck: "cores" if the nodes and the load saturate the cores, "others" if
    other programs take more than a fifth of the saturated cores, and "waiting" if requests wait for the disk and the
    network. `argosy bench scaling` gives each node a fixed share, and measures how throughput grows.
    """
    from argosy.bench.scenarios.scaling.request_cost import ScaleParams, run

    run_and_print(as_json, lambda progress: run(ScaleParams(**shape), progress))


@click.command(short_help="Measure how well a load on one range spreads by itself.")
@click.option("--nodes", default=6, type=click.IntRange(3, NODES_MAX), help="Start this many nodes.")
@click.option("--workload", default="put", type=click.Choice(("put", "get")), help="Send these requests.")
@click.option("--inflight", default=384, type=click.IntRange(1, 8192), help="Keep this many requests in flight.")
@share_option
@click.option("--settle", default=60.0, type=SECONDS_TYPE, help="Give the cluster this many seconds to balance.")
@click.option("--seconds", default=10.0, type=SECONDS_TYPE, help="Measure each cluster for this long.")
@seed_option
@json_option
def skew(as_json: bool, **options: Any) -> None:
    """Compare a load that starts on one range with the same load on one range per node.

    The keys are uniformly random, and every node has the same CPU share. The first cluster is split by hand and keeps
    its ranges. The second has the default settings, and is measured after --settle seconds under load.
    `balanced_to_by_hand` is the ratio of their throughputs. With --json, the row has a timeline.
    """
    from argosy.bench.scenarios.scaling.skew import SkewParams, run

    run_and_print(as_json, partial(run, SkewParams(**options)))
