"""`argosy bench scaling --connect`: the workloads of the scaling benchmark on a cluster that is already running.

All keys and all split points lie under a random prefix, and no setting is changed. The keys are deleted at the end,
also after a failure or Ctrl-C. The empty ranges are left to the cluster, which merges them when they have been idle.
"""

import os
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

import argosy
from argosy.bench.harness.admin import ExistingCluster
from argosy.bench.harness.cluster import SETTLE_POLL_SECONDS, SETTLE_SECONDS_MAX, STABLE_SECONDS
from argosy.bench.harness.steady.load import steady_load
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.scaling.measurement import ScalingParams, load_rows, result_row, sample_runs, verify_rows
from argosy.bench.workloads.keys import numeric_key
from argosy.bench.workloads.spread import KeyLayout
from argosy.node.base.errors import ArgosyError
from argosy.ranges.base.keys import USER_SPACE

STRAGGLER_SECONDS = 1.0  # A write that was sent before an interrupt can still be applied for a moment.


def run(
    cluster: ExistingCluster, params: ScalingParams, report: ProgressFn, progress: ProgressFn
) -> Iterator[ResultRow]:
    """Yield one row per workload. `report` receives the messages that must stay on the screen. Raises BenchFailed."""
    try:
        nodes = sum(each.state == "up" and not each.dead for each in cluster.nodes()) or 1
        layout = params.layout(nodes, f"argosy-bench/{os.urandom(8).hex()}/")
        with _cleaned_up(cluster, layout.prefix, report, progress):
            progress(f"scaling: creating {layout.ranges} ranges for {nodes} nodes")
            prefix = layout.prefix.encode()
            # The outer two splits keep the cluster's own data out of the benchmark's ranges.
            cluster.split_at([prefix + numeric_key(0), *layout.split_keys(), prefix + b"\xff"])
            _wait_for_placement(cluster, layout, progress)
            for workload in params.workloads:
                yield _measure(cluster, params, workload, nodes, layout, progress)
    except ArgosyError as error:
        raise BenchFailed(str(error)) from error


def _measure(
    cluster: ExistingCluster, params: ScalingParams, workload: str, nodes: int, layout: KeyLayout, progress: ProgressFn
) -> ResultRow:
    progress(f"scaling: loading the rows for {workload}")
    load_rows(cluster, workload, layout)
    inflight = params.total_inflight(workload, nodes)
    spec = LoadSpec(
        "library", workload, cluster.address(), inflight, layout.ranges, layout.prefix, cluster.tls_dir, params.seed
    )
    with steady_load(spec, params.processes) as load:
        samples = sample_runs(load, params, f"scaling: {workload}", progress)
    verify_rows(cluster, workload, layout)
    leaders = Counter(leader for leader, _ in _placements(cluster, layout))
    return result_row(spec, nodes, 0.0, samples, leaders_per_node=sorted(leaders.values(), reverse=True))


def _placements(cluster: ExistingCluster, layout: KeyLayout) -> list[tuple[int, object]]:
    """Return the leader and the descriptor of each of the benchmark's ranges."""
    first = USER_SPACE + layout.prefix.encode()
    return [
        (each.leader, each.descriptor) for each in cluster.ranges() if first <= each.descriptor.start < first + b"\xff"
    ]


def _wait_for_placement(cluster: ExistingCluster, layout: KeyLayout, progress: ProgressFn) -> None:
    """Wait until the new ranges stop moving. A busy cluster may never settle, so a timeout is not a failure."""
    started = since = time.monotonic()
    last = _placements(cluster, layout)
    while (now := time.monotonic()) - since < STABLE_SECONDS and now - started < SETTLE_SECONDS_MAX:
        progress(f"scaling: waiting for the cluster to spread the ranges, {now - started:.0f} s")
        time.sleep(SETTLE_POLL_SECONDS)
        if (current := _placements(cluster, layout)) != last:
            last, since = current, time.monotonic()


@contextmanager
def _cleaned_up(cluster: ExistingCluster, prefix: str, report: ProgressFn, progress: ProgressFn) -> Iterator[None]:
    """Delete the keys under `prefix` when the block ends. If that fails or is interrupted, say how to finish it."""
    report(f"Writing under the prefix {prefix}")
    try:
        yield
    finally:
        progress("scaling: deleting the benchmark's keys")
        try:
            with argosy.connect(cluster.address(), tls_dir=cluster.tls_dir) as database:
                while True:
                    database.delete_range(prefix=prefix, progress=lambda count: progress(f"deleted {count:,} keys"))
                    time.sleep(STRAGGLER_SECONDS)
                    if not database.count(prefix=prefix):
                        break
        except BaseException:
            report(f"Some keys may remain. To remove them, call db.delete_range(prefix={prefix!r}).")
            raise
        report(f"Deleted all keys under {prefix}")
