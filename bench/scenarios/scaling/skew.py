"""`argosy bench skew`: a load that starts on one range, against the same load on ranges that were spread by hand."""

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.cpu_cap.cap import CpuCap, default_share
from argosy.bench.harness.steady.load import LoadSample, SteadyLoad, steady_load
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, shape_of
from argosy.bench.scenarios.scaling.measurement import load_rows, result_row
from argosy.bench.scenarios.scaling.placement import spread_evenly
from argosy.bench.workloads.spread import KeyLayout
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS

INTERVAL_SECONDS = 2.0
WARMUP_SECONDS = 3.0


@dataclass(frozen=True, slots=True)
class SkewParams:
    """Parameters of the run. The cluster has `settle` seconds to balance itself, and is then measured for `seconds`."""

    nodes: int = 6
    workload: str = "put"
    inflight: int = 384
    share: float = 0.0
    settle: float = 60.0
    seconds: float = 10.0
    seed: int = 1


def run(params: SkewParams, progress: ProgressFn) -> list[ResultRow]:
    """Return one row with both throughputs and their ratio, and the timeline of the balancing."""
    share, layout = params.share or default_share(), KeyLayout(params.nodes)
    progress(f"skew: starting {params.nodes} nodes with one range each")
    with ProcessCluster() as cluster:
        cluster.start_settled(params.nodes, layout.split_keys())
        spread_evenly(cluster, layout.ranges)
        with _capped_load(cluster, params, layout, share) as (spec, load):
            progress("skew: measuring the load that was spread by hand")
            load.sample(min(WARMUP_SECONDS, params.seconds))
            by_hand = _summary(cluster, spec, share, load.sample(params.seconds))
    progress(f"skew: starting {params.nodes} nodes with one range in all")
    with ProcessCluster() as cluster:
        cluster.start_settled(params.nodes, settings=NEW_CLUSTER_SETTINGS)
        with _capped_load(cluster, params, layout, share) as (spec, load):
            timeline = _record(cluster, load, params.settle, progress)
            balanced = _summary(cluster, spec, share, load.sample(params.seconds))
    row: ResultRow = {"peer": "argosy", "operation": "skew", "shape": shape_of(params) | {"share": share}}
    row["balanced_to_by_hand"] = round(balanced["per_second"] / by_hand["per_second"], 2)
    row["per_second_at_start"] = timeline[0]["per_second"]
    row |= balanced | {f"{name}_by_hand": value for name, value in by_hand.items()}
    return [row | {"timeline": timeline}]


@contextmanager
def _capped_load(
    cluster: ProcessCluster, params: SkewParams, layout: KeyLayout, share: float
) -> Iterator[tuple[LoadSpec, SteadyLoad]]:
    """Write the workload's rows, and then run it on nodes that each get `share` of a core."""
    load_rows(cluster, params.workload, layout)
    spec = LoadSpec("library", params.workload, cluster.address(), params.inflight, layout.ranges, seed=params.seed)
    with steady_load(spec, 1, cluster.pids) as load, CpuCap(share, cluster.processes):
        yield spec, load


def _record(cluster: ProcessCluster, load: SteadyLoad, seconds: float, progress: ProgressFn) -> list[ResultRow]:
    """Sample the throughput and the state of the cluster for `seconds`."""
    started = time.monotonic()
    timeline: list[ResultRow] = []
    while not timeline or time.monotonic() - started < seconds:
        sample = load.sample(min(INTERVAL_SECONDS, seconds))
        nodes = cluster.nodes()
        point: ResultRow = {
            "at": round(time.monotonic() - started, 1),
            "per_second": round(sample.per_second),
            "failed": sample.failed,
            "ranges": len(cluster.ranges()),
            "busy_percent": [each.busy_percent for each in nodes],
            "work": [each.work for each in nodes],
        }
        timeline.append(point)
        progress(f"skew: {point['at']:.0f} of {seconds:g} s, {point['per_second']:,}/s on {point['ranges']} ranges")
    return timeline


def _summary(cluster: ProcessCluster, spec: LoadSpec, share: float, sample: LoadSample) -> ResultRow:
    """Return the throughput of a sample, with the placement and the resource that limited it."""
    nodes, leaders = cluster.nodes(), Counter(cluster.leaders())
    row = result_row(spec, len(nodes), share, [sample])
    return {
        "per_second": max(1, round(sample.per_second)),
        "ranges": leaders.total(),
        "leaders": [leaders[each.node] for each in nodes],
        **{name: row[name] for name in ("share_used", "limit", "failed")},
    }
