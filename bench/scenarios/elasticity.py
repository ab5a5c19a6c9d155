"""`argosy bench elasticity`: throughput over time while a capped cluster doubles under a steady load of puts."""

import os
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from statistics import mean
from typing import Any

import click

from argosy.bench.command.options import (
    NODES_MAX,
    SECONDS_TYPE,
    json_option,
    seed_option,
    share_option,
)
from argosy.bench.command.output import plot_option, run_and_print
from argosy.bench.command.section import (
    RowBatches,
    Section,
)
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.cpu_cap.cap import CpuCap, default_share
from argosy.bench.harness.steady.load import SteadyLoad, steady_load
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, percentile, shape_of
from argosy.bench.scenarios.scaling.measurement import MACHINE_FRACTION
from argosy.bench.workloads.spread import KeyLayout
from argosy.cli.support.options import WholeTimeSpan
from argosy.ranges.base.keys import USER_SPACE

INTERVAL_SECONDS = 1.0
WARMUP_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class ElasticityParams:
    """Parameters of the run. `calm` seconds are measured before the growth, and again after the last move."""

    nodes: int = 3
    added: int = 3
    ranges: int = 12
    inflight: int = 768
    share: float = 0.0
    calm: int = 10
    seconds: float = 90.0
    seed: int = 1


def run(params: ElasticityParams, progress: ProgressFn) -> list[ResultRow]:
    """Return one row with the throughput before and after the growth, and a timeline."""
    layout, share = KeyLayout(params.ranges), params.share or default_share()
    progress(f"elasticity: starting {params.nodes} nodes with {params.ranges} ranges")
    with ProcessCluster() as cluster:
        cluster.start_settled(params.nodes, layout.split_keys())
        spec = LoadSpec("library", "put", cluster.address(), params.inflight, params.ranges, seed=params.seed)
        with steady_load(spec) as load, CpuCap(share, cluster.processes) as cap:
            timeline = _record(cluster, load, cap, params, progress)
    row = {"peer": "argosy", "operation": "elasticity", "shape": shape_of(params, "calm") | {"share": share}}
    return [row | summarize(timeline, params.calm) | {"timeline": timeline}]


def _record(
    cluster: ProcessCluster, load: SteadyLoad, cap: CpuCap, params: ElasticityParams, progress: ProgressFn
) -> list[ResultRow]:
    """Sample the load and the placement until the ranges have stopped moving, or the time is up."""
    old_nodes = {each.node for each in cluster.nodes()}
    load.sample(WARMUP_SECONDS)
    started = time.monotonic()
    timeline: list[ResultRow] = []
    while len(timeline) <= params.calm or not (
        is_settled(timeline, params.calm) or timeline[-1]["at"] - timeline[params.calm - 1]["at"] >= params.seconds
    ):
        if len(timeline) == params.calm:
            for _ in range(params.added):
                cap.add(cluster.processes[cluster.add_node() - 1])
        sample = load.sample(INTERVAL_SECONDS)
        point = {
            "at": round(time.monotonic() - started, 1),
            "per_second": round(sample.per_second),
            "p99_us": round(percentile(sample.latencies or [0], 0.99)),
            "failed": sample.failed,
            "load_cores": round(sum(sample.load_cores), 2),
            "machine_fraction": round(sample.machine_cores / len(os.sched_getaffinity(0)), 2),
        }
        timeline.append(point | _placement_on_new_nodes(cluster, old_nodes))
        progress(f"elasticity: {point['per_second']:,} puts/s, {timeline[-1]['leaders_moved']} leaders on new nodes")
    return timeline


def _placement_on_new_nodes(cluster: ProcessCluster, old_nodes: set[int]) -> dict[str, int]:
    counts: Counter[str] = Counter(leaders_moved=0, replicas_moved=0)
    for status in cluster.ranges():
        if status.descriptor.end > USER_SPACE:
            counts["leaders_moved"] += status.leader not in (0, *old_nodes)
            counts["replicas_moved"] += sum(
                each.is_voter and each.node not in old_nodes for each in status.descriptor.replicas
            )
    return counts


def is_settled(timeline: Sequence[ResultRow], calm: int) -> bool:
    """Return whether the new nodes lead ranges, and nothing has moved in the last `calm` intervals."""
    placements = {(each["leaders_moved"], each["replicas_moved"]) for each in timeline[-calm - 1 :]}
    return len(placements) == 1 and timeline[-1]["leaders_moved"] > 0


def summarize(timeline: Sequence[ResultRow], calm: int) -> ResultRow:
    """Return the mean throughput of the first and last `calm` intervals, and the figures of the time between."""
    before, after = (mean(each["per_second"] for each in part) for part in (timeline[:calm], timeline[-calm:]))
    grown_at, settled = timeline[calm - 1]["at"], is_settled(timeline, calm)
    return {
        "per_second_before": round(before),
        "per_second_after": round(after),
        "gain": round(after / max(1, before), 2),
        "per_second_lowest": min(each["per_second"] for each in timeline[calm:]),
        "grown_at": grown_at,
        "settled": settled,
        "seconds_to_settle": round(timeline[-calm - 1 if settled else -1]["at"] - grown_at, 1),
        "failed": sum(each["failed"] for each in timeline),
        "limited_by_load": mean(each["machine_fraction"] for each in timeline[-calm:]) >= MACHINE_FRACTION,
    }


@click.command("elasticity", short_help="Measure throughput while 3 nodes grow to 6.")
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
def elasticity_command(as_json: bool, **options: Any) -> None:
    """Measure the throughput of puts while nodes join, with the same CPU share for every node.

    The load is the same throughout, and the cluster moves ranges to the new nodes by itself. With --json, the row has a
    timeline with one point per second.
    """
    if options["nodes"] + options["added"] > NODES_MAX:
        raise click.UsageError(f"--nodes and --add must not exceed {NODES_MAX} together")
    run_and_print(as_json, partial(run, ElasticityParams(**options)))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    yield run(ElasticityParams(seed=seed), progress)


SECTION = Section(
    "elasticity",
    "Growing from three nodes to six",
    (
        "Three nodes with a fixed CPU share hold twelve ranges, and a constant number of puts is in flight. Three "
        "more nodes then start, under the same cap, which makes their start slow. The cluster moves replicas and "
        "leaders to them by itself, and pays for the moves out of the same shares. The ranges are small; with more "
        "data, the moves take longer.",
    ),
    {
        "share": "share of a core",
        "per_second_before": "puts per second, before",
        "per_second_after": "after",
        "gain": "ratio",
        "per_second_lowest": "worst second",
        "seconds_to_settle": "seconds until the last move",
        "settled": "finished",
        "failed": "failed puts",
        "limited_by_load": "machine saturated",
    },
    70.0,
    _run_section,
    "elasticity",
    full_only=True,
)
