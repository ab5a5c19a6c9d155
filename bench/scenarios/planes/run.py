"""Counts the requests that the ranges and the placement driver answer, under the loads of the scaling benchmark."""

from collections import Counter
from collections.abc import Generator, Sequence
from functools import partial

import click

from argosy.bench.command.options import (
    SECONDS_TYPE,
    json_option,
    parse_cluster_sizes,
    seed_option,
    share_option,
)
from argosy.bench.command.output import plot_option, rows_of, run_and_print
from argosy.bench.command.section import (
    RowBatches,
    Section,
)
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.cpu_cap.cap import CpuCap, default_share
from argosy.bench.harness.steady.load import steady_load
from argosy.bench.harness.steady.rounds import WARMUP_SECONDS
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.planes import outages
from argosy.bench.scenarios.planes.summary import planes_tables
from argosy.bench.scenarios.scaling.measurement import ScalingParams, load_rows, verify_rows
from argosy.bench.scenarios.scaling.placement import spread_evenly
from argosy.bench.scenarios.scaling.throughput import split_cluster
from argosy.runtime.monitoring.messages import NodeMetricsResponse

WORKLOADS = ("put", "transfer")


def run(params: ScalingParams, progress: ProgressFn) -> Generator[list[ResultRow]]:
    """Yield the rows of each cluster size, and then those of the outages."""
    for nodes in params.sizes:
        with split_cluster(params, nodes, progress) as cluster:
            spread_evenly(cluster, params.layout(nodes).ranges)
            progress(f"planes: counting the requests on {nodes} nodes")
            rows = [_measure(cluster, workload, params) for workload in WORKLOADS]
        yield rows
    yield outages.run(params.seconds, progress)


def _measure(cluster: ProcessCluster, workload: str, params: ScalingParams) -> ResultRow:
    nodes = len(cluster.processes)
    layout = params.layout(nodes)
    share = params.share or default_share()
    load_rows(cluster, workload, layout)
    inflight = params.total_inflight(workload, nodes)
    spec = LoadSpec("library", workload, cluster.address(), inflight, layout.ranges, seed=params.seed)
    cluster.metrics()  # A node starts its meters at the first query.
    with steady_load(spec) as load, CpuCap(share, cluster.processes):
        load.sample(WARMUP_SECONDS, until_success=True)
        before = cluster.metrics()
        sample = load.sample(params.seconds, until_success=True)
        after = cluster.metrics()
    verify_rows(cluster, workload, layout)
    row: ResultRow = {"peer": "argosy", "operation": f"planes-{workload}", "shape": {"nodes": nodes, "share": share}}
    return row | request_rates(before, after) | {"failed": sample.failed}


def request_rates(before: Sequence[NodeMetricsResponse], after: Sequence[NodeMetricsResponse]) -> dict[str, int]:
    """Return the requests per second between two readings of all nodes. `control` leaves out the timestamps."""
    rates: dict[str, float] = {}
    for first, last in zip(before, after, strict=True):
        earlier = _counts(first)
        for name, count in _counts(last).items():
            rates[name] = rates.get(name, 0) + (count - earlier[name]) / (last.now - first.now)
    return {f"{name}_per_second": round(rate) for name, rate in rates.items()}


def _counts(metrics: NodeMetricsResponse) -> dict[str, float]:
    kinds: Counter[str] = Counter()
    for kind, _, count in metrics.requests:
        kinds[kind] += count
    placement = metrics.values["placement_requests"]
    return {
        "data": kinds.total() - placement,
        "timestamps": kinds["timestamp"],
        "control": placement - kinds["timestamp"],
    }


@click.command("planes", short_help="Compare the data plane with the control plane.")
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
def planes_command(sizes: tuple[int, ...], share: float | None, seconds: float, seed: int, as_json: bool) -> None:
    """Count the requests to the ranges and to the placement driver by cluster size, and then kill the latter.

    The counts come from the nodes' metrics, under the puts and transfers of `argosy bench scaling`. On six nodes, the
    placement driver then loses its leader, and later its quorum, while all replicas of the data keep running. The
    output has the longest pause of each kind of operation. A terminal and --plot also show when each succeeded.
    """
    params = ScalingParams(sizes=sizes, share=share or 0.0, seconds=seconds, seed=seed)
    run_and_print(as_json, lambda progress: rows_of(run(params, progress)), planes_tables)


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    yield from run(ScalingParams(sizes=(3, 6, 9), seconds=4.0, seed=seed), progress)


SECTION = Section(
    "planes",
    "The data plane and the control plane",
    (
        "The nodes count the requests that they answer, under the loads and the CPU cap of the first section. The "
        "data plane is the ranges. The control plane is the placement driver, which issues timestamps in batches, "
        "receives heartbeats and looks up routes.",
        "On six nodes, the placement driver then loses its leader, and later its quorum, while all replicas of the "
        "data keep running. One client repeats each kind of operation, and each mark in the plot is a success.",
    ),
    {
        "operation": "row",
        "nodes": "nodes",
        "data_per_second": "requests per second: ranges",
        "timestamps_per_second": "timestamps",
        "control_per_second": "heartbeats and routes",
        "probe": "operation",
        "leader_pause_seconds": "longest pause, s: leader lost",
        "quorum_pause_seconds": "quorum lost",
        "failed": "failed",
    },
    180.0,
    _run_section,
    "planes",
    full_only=True,
)
