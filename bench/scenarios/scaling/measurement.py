"""The measurement of one workload on one cluster, and the row that says what limited it."""

import os
import time
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain
from random import Random
from statistics import mean
from typing import Any

from argosy.bench.harness.admin import ClusterAdmin
from argosy.bench.harness.steady.load import LoadSample, SteadyLoad
from argosy.bench.harness.steady.rounds import Trial, alternate
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.intervals import ratio_interval
from argosy.bench.results.statistics import BASE_NODES, ResultRow, round_rate, summary_row
from argosy.bench.scenarios.scaling.saturation import OTHERS_FRACTION, saturated
from argosy.bench.workloads.spread import SPREAD_WORKLOADS, KeyLayout

BUSY_FRACTION = 0.9  # A resource is the limit if at least this fraction of it is in use.
MACHINE_FRACTION = 0.85  # Processes that depend on each other wait for a core before all cores are busy.
SATURATED_RUNS = 2  # the consecutive runs on a saturated machine that end the benchmark
REALISTIC_RANGES = 32
REALISTIC_INFLIGHT = 48
SLOW_SECONDS_FACTOR = 4  # The runs of workloads whose steps take seconds on capped nodes are this much longer.
ETCD_INFLIGHT_DIVISORS = (1, 4)  # Too many requests in flight slow a capped etcd down.
LIMITS = {
    "cap": "the nodes use their CPU shares, as the method intends",
    "one node": "the busiest node uses its whole share, and the others wait for it",
    "load": "a load process uses a whole core, so the figure is a lower bound; add --processes",
    "machine": "the machine is saturated, so the figure is a lower bound; lower --share or stop other programs",
    "latency": "neither the nodes nor the load are saturated; more requests in flight may raise the figure",
    "cluster": "the load processes are not saturated, so the cluster or the network sets the figure",
}


@dataclass(frozen=True, slots=True)
class ScalingParams:
    """Parameters of the scaling benchmark. `ranges` and `inflight` are per node. A `share` of 0 is the default one."""

    sizes: tuple[int, ...] = (1, 3, 5, 7, 9)
    sql_sizes: tuple[int, ...] = (3, 6, 9)
    etcd_sizes: tuple[int, ...] = (3, 5, 7)
    workloads: tuple[str, ...] = tuple(SPREAD_WORKLOADS)
    etcd_workloads: tuple[str, ...] = ("put", "get", "transfer")
    share: float = 0.0
    ranges: int = 2
    inflight: int = 256
    processes: int = 1
    seconds: float = 3.0
    runs: int = 3
    seed: int = 1
    settle: float = 90.0  # The seconds of load in which a cluster that places its own ranges is not yet measured.
    extra_seconds: float = 0.0  # No round beyond `runs` begins after this long.
    realistic: bool = False  # Whether the cluster places the ranges, and all workloads use the client library.
    keep_going: bool = True  # Whether the benchmark goes on although the machine is saturated.

    def total_inflight(self, workload: str, nodes: int) -> int:
        """Return the number of concurrent steps for a cluster of `nodes` nodes."""
        factor = SPREAD_WORKLOADS[workload].inflight_factor
        if self.realistic and workload == "transfer":
            factor = 1.0  # Over this many ranges, fewer transfers would each need log entries of their own.
        return max(1, round(self.inflight * factor)) * nodes

    def run_seconds(self, workload: str) -> float:
        """Return the length of one run. It must span several steps, which tend to end in groups."""
        is_slow = workload in ("tpcc", "tpcc-auto") or (self.realistic and workload == "transfer")
        return self.seconds * (SLOW_SECONDS_FACTOR if is_slow else 1)

    def etcd_seconds(self, workload: str) -> float:
        """Return the length of one of etcd's runs. It has two for each of Argosy's."""
        seconds = self.run_seconds(workload)
        return max(seconds / 2, min(seconds, 1.0))

    def layout(self, nodes: int, prefix: str = "") -> KeyLayout:
        """Return the key layout for a cluster of `nodes` nodes. A transfer needs two ranges."""
        return KeyLayout(max(2, nodes * self.ranges), prefix)


def load_rows(cluster: ClusterAdmin, workload: str, layout: KeyLayout) -> None:
    """Write the initial rows of a workload. Raises BenchFailed."""
    rows = SPREAD_WORKLOADS[workload](layout, Random(0)).initial_rows()
    cluster.run(lambda database: database.bulk_load(rows))


def verify_rows(cluster: ClusterAdmin, workload: str, layout: KeyLayout) -> None:
    """Check the final state of a workload. Raises `Violation` or BenchFailed."""
    cluster.run(SPREAD_WORKLOADS[workload](layout, Random(0)).verify)


def sample_runs(load: SteadyLoad, params: ScalingParams, label: str, progress: ProgressFn) -> list[LoadSample]:
    """Let a running load warm up for half a run, and return one sample per run."""
    load.sample(max(params.seconds / 2, min(params.seconds, 1.0)))
    samples = []
    for number in range(params.runs):
        progress(f"{label}, run {number + 1} of {params.runs}")
        samples.append(load.sample(params.seconds, until_success=True))
    return samples


def run_rounds(
    curves: Sequence[Sequence[Trial]], others: Sequence[Trial], params: ScalingParams, progress: ProgressFn
) -> None:
    """Run all trials in turns, and add rounds until the speed-up of each curve is reliable or the time is up.

    Raises BenchFailed if other programs saturate the machine, unless `keep_going` is set.
    """
    trials = [*chain.from_iterable(curves), *others]

    def run_round(number: int) -> None:
        alternate(trials, number, progress, params.share, params.processes, params.runs)
        for trial in () if params.keep_going else trials:
            _require_own_share(trial, params.share)

    for rounds in range(1, params.runs + 1):
        run_round(rounds)
    deadline = time.monotonic() + params.extra_seconds
    while time.monotonic() < deadline and not all(map(_is_reliable, curves)):
        rounds += 1
        run_round(rounds)


def _require_own_share(trial: Trial, share: float) -> None:
    """Raise BenchFailed if other programs have kept the nodes from their shares in each of the last runs."""
    cores, last = len(os.sched_getaffinity(0)), trial.samples[-SATURATED_RUNS:]
    limits = [find_limit(share, each.server_cores, each.load_cores, each.machine_cores / cores) for each in last]
    others = min(each.other_cores for each in last)
    if limits == ["machine"] * SATURATED_RUNS and others > OTHERS_FRACTION * cores:
        raise saturated(others, f"{len(trial.servers)} nodes did not get their shares in {SATURATED_RUNS} runs")


def _is_reliable(curve: Sequence[Trial]) -> bool:
    rates = {len(trial.servers): [each.per_second for each in trial.samples] for trial in curve}
    largest = rates.pop(max(rates))
    return not rates or ratio_interval(largest, rates.get(BASE_NODES) or rates[min(rates)]).is_narrow


def find_limit(share: float, used: Sequence[float], load_cores: Sequence[float], machine_fraction: float) -> str:
    """Return the key in `LIMITS` for these CPU figures. `used` is empty if the nodes run elsewhere."""
    if used and min(used) >= BUSY_FRACTION * share:
        return "cap"
    if max(load_cores) >= BUSY_FRACTION:
        return "load"
    if machine_fraction >= MACHINE_FRACTION:
        return "machine"
    if not used:
        return "cluster"
    return "one node" if max(used) >= BUSY_FRACTION * share else "latency"


def result_row(spec: LoadSpec, nodes: int, share: float, samples: Sequence[LoadSample], **extra: Any) -> ResultRow:
    """Summarize the samples of one load, with the share that each node really used."""
    used = [mean(each) for each in zip(*(sample.server_cores for sample in samples), strict=True)]
    load_cores = [mean(each) for each in zip(*(sample.load_cores for sample in samples), strict=True)]
    machine_fraction = mean(sample.machine_cores for sample in samples) / len(os.sched_getaffinity(0))
    limit = find_limit(share, used, load_cores, machine_fraction)
    shape = {"nodes": nodes, "share": share, "inflight": spec.inflight, "processes": len(load_cores)}
    extra |= {"share_used": [round(each, 3) for each in used], "failed": sum(sample.failed for sample in samples)}
    extra |= {"limit": limit, "limited_by_load": limit in ("load", "machine")}
    peer = "etcd" if spec.client == "etcd" else "argosy"
    shape |= {} if peer == "etcd" else {"ranges": spec.ranges}
    row = summary_row(peer, f"scaling-{spec.workload}", shape, [sample.as_run() for sample in samples], **extra)
    # A median would leave out the runs in which the nodes flush their memtables.
    row["per_second"] = round_rate(mean(sample.per_second for sample in samples))
    if not used:
        del row["share_used"], row["shape"]["share"], row["cpu_us_per_request"]
        del row["cpu_us_per_request_all"], row["runs"]["cpu_us_per_request_all"]
    return row
