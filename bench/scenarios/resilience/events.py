"""`argosy bench events`: latency over time while a range splits, a replica moves, a leader dies and a node joins.

Reads and updates arrive at a fixed rate throughout, and are verified as in YCSB. Latency samples are grouped by due
time, both per event and into a timeline.
"""

import random
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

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
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import GetClusterStatus, MoveReplica, RangeStatus
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.testing.checkers.history import Outcome
from argosy.testing.workloads.base import OperationFields

NODES = 4  # One more than the replication factor, so that a replica can move.
RECORDS = 2_000
VALUE_BYTES = 100
CONNECTIONS = 4
CLUSTER_SETTINGS = ClusterSettings(replicas=3, split_bytes=1 << 40, dead_milliseconds=3_000)
EVENT_SECONDS_MAX = 60.0
BUCKET_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class ClusterEvent:
    """A change to the cluster, with the times at which it was requested and completed."""

    name: str
    begin: float
    end: float


def latency_timeline(samples: Sequence[Sample], origin: float) -> list[dict[str, Any]]:
    """Return the latency statistics of each `BUCKET_SECONDS` interval in which a request was due."""
    buckets: dict[int, list[float]] = {}
    for due, latency in samples:
        buckets.setdefault(int((due - origin) / BUCKET_SECONDS), []).append(latency * 1e6)
    return [{"at": round(index * BUCKET_SECONDS, 1), **latency_stats(buckets[index])} for index in sorted(buckets)]


def latency_stats(latencies: Sequence[float]) -> dict[str, int]:
    """Return the count, p50, p99 and maximum of latencies in microseconds."""
    ascending = sorted(latencies)
    if not ascending:
        return {"count": 0, "p50_us": 0, "p99_us": 0, "max_us": 0}
    p50, p99 = percentile(ascending, 0.50), percentile(ascending, 0.99)
    return {"count": len(ascending), "p50_us": round(p50), "p99_us": round(p99), "max_us": round(ascending[-1])}


def latencies_by_event(
    samples: Sequence[Sample], events: Sequence[ClusterEvent]
) -> list[tuple[ClusterEvent, dict[str, int]]]:
    """Return each event with the latency statistics of the requests due between its start and the next event's."""
    ends = [each.begin for each in events[1:]] + [float("inf")]
    return [
        (each, latency_stats([latency * 1e6 for due, latency in samples if each.begin <= due < end]))
        for each, end in zip(events, ends, strict=True)
    ]


@dataclass(frozen=True, slots=True)
class EventsParams:
    """Parameters of the events benchmark. `calm` is the pause after each event, in seconds."""

    per_second: float = 300.0
    ranges: int = 4
    calm: float = 3.0
    seed: int = 1


class SteadyWorkload(YcsbWorkload):
    """Half reads and half updates of uniformly chosen records. `failed` lists the time and outcome of each failure."""

    def __init__(self, rng: random.Random) -> None:
        records = RecordTracker(RECORDS, VALUE_BYTES)
        super().__init__(rng, time.perf_counter, MIXES["A"], records, uniform(rng))
        self.failed: list[tuple[float, str]] = []

    def run_operation[T](
        self, client: int, coroutine: Coro[T]
    ) -> Generator[Any, Any, tuple[OperationFields, T | None]]:
        """Run the operation, and record it if it fails."""
        fields, result = yield from super().run_operation(client, coroutine)
        if fields[2] is not Outcome.OK:
            self.failed.append((fields[1], fields[2].value))
        return fields, result


class EventScenario:
    """The sequence of cluster events, each followed by a pause."""

    def __init__(self, cluster: ProcessCluster, params: EventsParams, progress: ProgressFn) -> None:
        self._cluster, self._params, self._progress = cluster, params, progress
        self.events: list[ClusterEvent] = []

    def run(self) -> None:
        """Run all events in order."""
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
        """Return the range that holds the lowest record key. Descriptors hold keys with their key space prefix."""
        return next(each for each in self._cluster.ranges() if each.descriptor.end > USER_SPACE + numeric_key(0))

    def _split(self) -> None:
        self._cluster.split_at([numeric_key(KEY_SPACE_SIZE // self._params.ranges // 2)], EVENT_SECONDS_MAX)

    def _move(self) -> None:
        """Move a follower replica of `_first_range` to the node that has no replica of it."""

        def choose() -> tuple[int, int] | None:
            """Return the source and target. While another move is under way, every node may hold a replica."""
            first = self._first_range()
            holders = {each.node for each in first.descriptor.replicas}
            free = [each.node for each in self._cluster.nodes() if each.node not in holders]
            return (max(holders - {first.leader}), free[0]) if first.leader and free else None

        source, target = wait_for("a known leader and a node without a replica", choose)

        def moved() -> bool:
            voters = {each.node for each in self._first_range().descriptor.replicas if each.is_voter}
            if target not in voters:
                with suppress(BenchFailed):  # The range may be in its cooldown after another change.
                    self._cluster.request(MoveReplica(self._first_range().descriptor.group_id, source, target))
            return target in voters and source not in voters

        wait_for("the replica to move", moved, EVENT_SECONDS_MAX)

    def _kill(self) -> None:
        """Kill the node that leads the most user ranges, and wait until all of them have new leaders."""
        cluster = self._cluster
        leader = cluster.busiest_leader()
        cluster.kill(cluster.slot_of(leader))
        wait_for(
            "new leaders", lambda: leader not in (leaders := cluster.leaders()) and all(leaders), EVENT_SECONDS_MAX
        )

    def _join(self) -> None:
        """Add a replacement node, and wait until every range has three live replicas."""
        self._cluster.add_node()

        def recovered() -> bool:
            status = self._cluster.request(GetClusterStatus())
            suspect_nodes = set(status.suspect_nodes)
            holders = (replica.node for each in self._cluster.ranges() for replica in each.descriptor.replicas)
            return not status.under_replicated and not status.active_operators and suspect_nodes.isdisjoint(holders)

        wait_for("three live replicas of every range", recovered, EVENT_SECONDS_MAX)


def run(params: EventsParams, progress: ProgressFn) -> list[ResultRow]:
    """Return one row per event and a final row with the timeline. Raises `Violation` if a read was wrong."""
    workload = SteadyWorkload(random.Random(params.seed))
    with ProcessCluster() as cluster:
        progress(f"events: starting {NODES} nodes with {params.ranges} ranges")
        cluster.start_settled(NODES, split_keys(params.ranges), CLUSTER_SETTINGS)
        scenario = EventScenario(cluster, params, progress)
        with runner.loaded(cluster, workload):
            samples = runner.run_paced(cluster, workload, CONNECTIONS, params.per_second, scenario.run)
            progress("events: reading back all records")
    workload.check()
    return _result_rows(params, samples, scenario.events, workload.failed)


def _result_rows(
    params: EventsParams, samples: list[runner.Sample], events: list[ClusterEvent], failed: list[tuple[float, str]]
) -> list[ResultRow]:
    shape_json = {"nodes": NODES, "ranges": params.ranges, "requests_per_second": params.per_second}
    origin = events[0].begin
    rows: list[ResultRow] = []
    for event, stats in latencies_by_event(samples, events):
        metrics: ResultRow = {"seconds": round(event.end - event.begin, 2), **stats}
        per_run = {name: [metrics[name]] for name in ("seconds", "p50_us", "p99_us", "max_us")}
        rows.append(
            {"peer": "argosy", "operation": f"event-{event.name}", "shape": shape_json, **metrics, "runs": per_run}
        )
    event_spans = [
        {"name": each.name, "begin": round(each.begin - origin, 2), "end": round(each.end - origin, 2)}
        for each in events
    ]
    overall: ResultRow = {"peer": "argosy", "operation": "events", "shape": shape_json, "count": len(samples)}
    overall |= {"failed": [{"at": round(at - origin, 2), "outcome": outcome} for at, outcome in failed]}
    return [*rows, overall | {"events": event_spans, "timeline": latency_timeline(samples, origin)}]
