"""`bench events`: latency over time while a range splits, a replica moves, a leader is killed, and a node joins.

Owns the story and its rows. Reads and writes go on at a steady pace all the while, each verified as YCSB's are.
Read next: bench/scenarios/events.py.

Latency over time: samples put into buckets by when they were due, and what became of each event's span.

Owns the arithmetic. Read next: bench/scenarios/events.py.
"""

import random
import time
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, TypeVar

from argosy.bench.harness import runner
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.runner import Sample
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, percentile
from argosy.bench.workloads.distributions import uniform
from argosy.bench.workloads.keys import KEY_SPACE_SIZE, numeric_key, split_keys
from argosy.bench.workloads.ycsb import MIXES, RecordTracker, YcsbWorkload
from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.admin import GetClusterStatus, MoveReplica, RangeStatus
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.testing.checkers.history import Outcome
from argosy.testing.workloads.base import OperationFields

BUCKET_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class ClusterEvent:
    """Something that was done to the cluster, and the seconds from when it was ordered until it was complete."""

    name: str
    begin: float
    end: float


def latency_timeline(samples: Sequence[Sample], origin: float) -> list[dict[str, Any]]:
    """For each tenth of a second with a request due in it: count, p50, p99 and max, in microseconds."""
    found: dict[int, list[float]] = {}
    for due, latency in samples:
        found.setdefault(int((due - origin) / BUCKET_SECONDS), []).append(latency * 1e6)
    return [{"at": round(index * BUCKET_SECONDS, 1), **latency_stats(found[index])} for index in sorted(found)]


def latency_stats(latencies: Sequence[float]) -> dict[str, int]:
    """Count, p50, p99 and max."""
    ascending = sorted(latencies)
    if not ascending:
        return {"count": 0, "p50_us": 0, "p99_us": 0, "max_us": 0}
    p50, p99 = percentile(ascending, 0.50), percentile(ascending, 0.99)
    return {"count": len(ascending), "p50_us": round(p50), "p99_us": round(p99), "max_us": round(ascending[-1])}


def latencies_by_event(
    samples: Sequence[Sample], events: Sequence[ClusterEvent]
) -> list[tuple[ClusterEvent, dict[str, int]]]:
    """Each event and the latencies of what was due from its beginning to that of the next one."""
    ends = [each.begin for each in events[1:]] + [float("inf")]
    return [
        (each, latency_stats([latency * 1e6 for due, latency in samples if each.begin <= due < end]))
        for each, end in zip(events, ends, strict=True)
    ]


NODES = 4  # of which three hold each range, so that a replica can move
RECORDS = 2_000
VALUE_BYTES = 100
CONNECTIONS = 4
RULES = ClusterSettings(replicas=3, split_bytes=1 << 40, dead_milliseconds=3_000)
EVENT_SECONDS_MAX = 60.0
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class EventsParams:
    """What to measure: so many requests a second, and so many seconds of calm after each event."""

    per_second: float = 300.0
    ranges: int = 4
    calm: float = 3.0
    seed: int = 1


class SteadyWorkload(YcsbWorkload):
    """Half reads, half updates, of all records alike. `failed` has when a request ended badly, and how."""

    def __init__(self, rng: random.Random) -> None:
        records = RecordTracker(RECORDS, VALUE_BYTES)
        super().__init__(rng, time.perf_counter, MIXES["A"], records, uniform(rng))
        self.failed: list[tuple[float, str]] = []

    def run_operation(self, client: int, coroutine: Coro[T]) -> Generator[Any, Any, tuple[OperationFields, T | None]]:
        """As always, and take down what failed."""
        told, result = yield from super().run_operation(client, coroutine)
        if told[2] is not Outcome.OK:
            self.failed.append((told[1], told[2].value))
        return told, result


class EventScenario:
    """What is done to the cluster, one event after the other, each followed by some calm."""

    def __init__(self, cluster: ProcessCluster, params: EventsParams, progress: ProgressFn) -> None:
        self._cluster, self._params, self._progress = cluster, params, progress
        self.events: list[ClusterEvent] = []

    def run(self) -> None:
        """All of it."""
        steps: tuple[tuple[str, Callable[[], object]], ...] = (
            ("calm", lambda: None),
            ("split", self._split),
            ("move", self._move),
            ("kill", self._kill),
            ("join", self._join),
        )
        for name, action in steps:
            self._progress(f"events: {name}")
            started = time.perf_counter()
            action()
            self.events.append(ClusterEvent(name, started, time.perf_counter()))
            time.sleep(self._params.calm)

    def _first_range(self) -> RangeStatus:
        """The range with the smallest user keys."""
        return next(each for each in self._cluster.ranges() if each.descriptor.end > numeric_key(0))

    def _split(self) -> None:
        self._cluster.split_at([numeric_key(KEY_SPACE_SIZE // self._params.ranges // 2)], EVENT_SECONDS_MAX)

    def _move(self) -> None:
        """A replica of the first range, not its leader, to the node that has none."""

        def choose() -> tuple[int, int] | None:
            """Return the source and target. While another move is under way, every node may hold a replica."""
            first = self._first_range()
            holders = {each.node for each in first.descriptor.replicas}
            free = [each.node for each in self._cluster.nodes() if each.node not in holders]
            return (max(holders - {first.leader}), free[0]) if first.leader and free else None

        source, target = wait_for("a known leader, and a node without a replica", choose)

        def moved() -> bool:
            holding = {each.node for each in self._first_range().descriptor.replicas if each.is_voter}
            if target not in holding:
                with suppress(BenchFailed):  # the range may have been changed a moment ago
                    self._cluster.request(MoveReplica(self._first_range().descriptor.group_id, source, target))
            return target in holding and source not in holding

        wait_for("a replica that has moved", moved, EVENT_SECONDS_MAX)

    def _kill(self) -> None:
        """The node that leads most ranges of the load, which is complete when others lead all of them."""
        cluster = self._cluster
        leader, _ = Counter(filter(None, cluster.leaders())).most_common(1)[0]
        cluster.kill(cluster.slot_of(leader))
        wait_for("other leaders", lambda: leader not in (found := cluster.leaders()) and all(found), EVENT_SECONDS_MAX)

    def _join(self) -> None:
        """A node comes instead; complete when each range has three living replicas."""
        self._cluster.add_node()

        def whole() -> bool:
            status = self._cluster.request(GetClusterStatus())
            silent = set(status.suspect_nodes)
            held = (each.node for found in self._cluster.ranges() for each in found.descriptor.replicas)
            return not status.under_replicated and not status.active_operators and silent.isdisjoint(held)

        wait_for("three living replicas of each range", whole, EVENT_SECONDS_MAX)


def run(params: EventsParams, progress: ProgressFn) -> list[ResultRow]:
    """A row for each event, and one with the whole timeline. Raises `Violation`."""
    workload = SteadyWorkload(random.Random(params.seed))
    with ProcessCluster() as cluster:
        progress(f"events: {NODES} nodes start, {params.ranges} ranges")
        cluster.start_settled(NODES, split_keys(params.ranges), RULES)
        runner.prepare(cluster, workload)
        scenario = EventScenario(cluster, params, progress)
        samples = runner.run_paced(cluster, workload, CONNECTIONS, params.per_second, scenario.run)
        progress("events: all records are read back")
        runner.finish(cluster, workload)
    workload.check()
    return _result_rows(params, samples, scenario.events, workload.failed)


def _result_rows(
    params: EventsParams, samples: list[runner.Sample], events: list[ClusterEvent], failed: list[tuple[float, str]]
) -> list[ResultRow]:
    shape_json = {"nodes": NODES, "ranges": params.ranges, "requests_per_second": params.per_second}
    origin = events[0].begin
    rows: list[ResultRow] = []
    for event, stats in latencies_by_event(samples, events):
        figures: ResultRow = {"seconds": round(event.end - event.begin, 2), **stats}
        per_run = {name: [figures[name]] for name in ("seconds", "p50_us", "p99_us", "max_us")}
        rows.append(
            {"peer": "argosy", "operation": f"event-{event.name}", "shape": shape_json, **figures, "runs": per_run}
        )
    marks = [
        {"name": each.name, "begin": round(each.begin - origin, 2), "end": round(each.end - origin, 2)}
        for each in events
    ]
    whole: ResultRow = {"peer": "argosy", "operation": "events", "shape": shape_json, "count": len(samples)}
    whole |= {"failed": [{"at": round(at - origin, 2), "outcome": outcome} for at, outcome in failed]}
    return [*rows, whole | {"events": marks, "timeline": latency_timeline(samples, origin)}]
