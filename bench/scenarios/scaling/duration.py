"""The estimate of how long `argosy bench scaling` takes, and the time that remains while it runs."""

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from math import ceil, inf
from typing import NamedTuple

from argosy.bench.harness.steady.rounds import warm_up_seconds
from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.scaling import sql
from argosy.bench.scenarios.scaling.measurement import ETCD_INFLIGHT_DIVISORS, ScalingParams

# The times that no option sets. They are typical of two cores.
CLUSTER_SECONDS = 4.0  # to start a cluster and see that it is at rest
NODE_SECONDS = 1.0  # to start a node
RANGE_SECONDS = 0.2  # to split off a range and place it
WAREHOUSE_SECONDS = 15.0  # to fill and to verify a node's tables of TPC-C
RUN_OVERHEAD_SECONDS = 1.0  # to start and to stop a load
HALF_LOAD_RUNS = 2
LATE_SECONDS = 5.0  # A stage may overrun its estimate by this long before the progress says so.


class Stage(NamedTuple):
    """A part of the benchmark. It takes up to `extra_seconds` longer if rounds are added."""

    seconds: float
    extra_seconds: float = 0.0


def stages(params: ScalingParams) -> Iterator[Stage]:
    """Yield the start of the clusters, then each key-value workload, and then each group of SQL workloads."""
    workloads = [each for each in params.workloads if each not in sql.WORKLOADS]
    etcd_sizes = params.etcd_sizes if set(params.etcd_workloads) & set(workloads) else ()
    starts = [_start_seconds(nodes, params.layout(nodes).ranges) for nodes in params.sizes if workloads]
    yield Stage(sum(starts) + NODE_SECONDS * len(etcd_sizes))
    for workload in workloads:
        seconds = params.run_seconds(workload) if params.realistic else params.seconds
        ours = len(params.sizes) * _run_seconds(seconds)
        etcd_runs = len(etcd_sizes) * len(ETCD_INFLIGHT_DIVISORS) if workload in params.etcd_workloads else 0
        one_round = ours + etcd_runs * _run_seconds(params.etcd_seconds(workload))
        half_load = HALF_LOAD_RUNS * ours if params.realistic else 0.0
        yield Stage(params.runs * one_round + half_load, _extra_seconds(params, params.sizes, one_round))
    for group in sql.GROUPS:
        if chosen := [each for each in group if each in params.workloads]:
            setup = sum(_sql_setup_seconds(params, each, nodes) for each in chosen for nodes in params.sql_sizes)
            one_round = len(params.sql_sizes) * sum(_run_seconds(params.run_seconds(each)) for each in chosen)
            yield Stage(setup + params.runs * one_round, _extra_seconds(params, params.sql_sizes, one_round))


def existing_cluster_stage(params: ScalingParams) -> Stage:
    """Return the only stage of a run with --connect."""
    one_workload = _run_seconds(params.seconds) + (params.runs - 1) * params.seconds
    return Stage(2 * CLUSTER_SECONDS + len(params.workloads) * one_workload)


def _start_seconds(nodes: int, ranges: int) -> float:
    return CLUSTER_SECONDS + NODE_SECONDS * nodes + RANGE_SECONDS * ranges


def _run_seconds(seconds: float) -> float:
    return RUN_OVERHEAD_SECONDS + warm_up_seconds(seconds) + seconds


def _sql_setup_seconds(params: ScalingParams, workload: str, nodes: int) -> float:
    filling = 0.0 if workload == "insert" else WAREHOUSE_SECONDS * nodes
    return _start_seconds(nodes, 0) + filling + (0.0 if workload == "tpcc" else params.settle)


def _extra_seconds(params: ScalingParams, sizes: Sequence[int], one_round: float) -> float:
    """Return the time of all rounds that can begin within `extra_seconds`. A single size has no speed-up to narrow."""
    if len(sizes) < 2:
        return 0.0
    return inf if inf in (params.extra_seconds, one_round) else ceil(params.extra_seconds / one_round) * one_round


class Countdown:
    """The time that the remaining stages take. A stage that is early or late does not change the later ones."""

    def __init__(self, planned: Iterable[Stage], clock: Callable[[], float] = time.monotonic) -> None:
        self._stages = deque(planned)
        self._clock = clock
        self._stage_started_at = clock()

    def end_stage(self) -> None:
        """Record that the present stage has ended."""
        self._stages.popleft()
        self._stage_started_at = self._clock()

    def remaining(self) -> str:
        """Return a phrase such as "about 40 s", "3 min to 5 min" or "at least 3 min"."""
        present, *later = self._stages or [Stage(0.0)]
        due = present.seconds - (self._clock() - self._stage_started_at)
        least = max(0.0, due) + sum(each.seconds for each in later)
        most = max(0.0, due + present.extra_seconds) + sum(each.seconds + each.extra_seconds for each in later)
        low, high = _format_duration(least), _format_duration(most)
        if most == inf:
            return f"at least {low}"
        return f"about {low}" if low == high else f"{low} to {high}"

    def added_to(self, progress: ProgressFn) -> ProgressFn:
        """Return a function that reports progress together with the remaining time."""
        return lambda text: progress(f"{text} ({self._outlook()})")

    def _outlook(self) -> str:
        """Say how much time is left. That is unknown for an overdue stage, so say how late it is instead."""
        present, *later = self._stages or [Stage(inf)]
        delay = self._clock() - self._stage_started_at - sum(present)
        if delay <= LATE_SECONDS:
            return f"{self.remaining()} left"
        rest = f"; over {_format_duration(sum(each.seconds for each in later))} left" if later else ""
        return f"{_format_duration(delay)} behind the estimate{rest}"


def _format_duration(seconds: float) -> str:
    return f"{max(1, ceil(seconds / 10)) * 10} s" if seconds <= 90 else f"{seconds / 60:.0f} min"
