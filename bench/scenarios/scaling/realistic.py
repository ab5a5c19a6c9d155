"""The parts of `argosy bench scaling --realistic` that a cluster with fixed, hand-placed ranges does not need."""

from collections import Counter
from dataclasses import replace
from statistics import mean

from argosy.bench.harness.admin import ClusterAdmin
from argosy.bench.harness.steady.rounds import Trial
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.scaling.measurement import ScalingParams, result_row
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS

# The ranges stand for full ones, but are small enough to be merged.
SETTINGS = NEW_CLUSTER_SETTINGS.replace(merge_bytes=0)


def count_disruptions(cluster: ClusterAdmin) -> Counter[str]:
    """Return the totals of the events that the client library hides. Elections include transfers of leadership."""
    totals: Counter[str] = Counter()
    for node in cluster.metrics():
        totals["elections"] += int(node.values["elections"])
        totals["retries"] += sum(count for _, outcome, count in node.requests if outcome == "retry")
    return totals


def half_load_latency(trial: Trial, params: ScalingParams, progress: ProgressFn) -> ResultRow:
    """Offer half of a trial's rate in an open loop, with the CPU cap and without it, and return the latencies.

    Failures are added to the trial's counts.
    """
    progress(f"{trial.label}, latency at half of the rate")
    rate = mean(sample.per_second for sample in trial.samples) / 2
    paced = replace(trial, spec=replace(trial.spec, rate=rate), samples=[], counts=Counter())
    fields: ResultRow = {}
    for name, share in (("half_load", params.share), ("uncapped", 0.0)):
        paced.run(share, params.processes)
        row = result_row(paced.spec, len(paced.servers), share or 1.0, paced.samples[-1:])
        fields |= {f"{name}_{figure}": row[figure] for figure in ("per_second", "p50_us", "p99_us", "limited_by_load")}
    trial.counts += paced.counts
    return fields
