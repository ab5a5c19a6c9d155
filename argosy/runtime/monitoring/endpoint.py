"""The entry point of the monitoring service. Until its first request, a node times nothing for it."""

from collections import Counter, deque
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from argosy.node.base.clock import Clock, wall_time
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.ports import LogStorePort
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.routing.router import Router
from argosy.runtime.monitoring.messages import (
    CheckNodeHealth,
    GetNodeMetrics,
    GetRangeSummaries,
    NodeEvent,
    RangeSummaries,
)
from argosy.txn.gc.collector import NodeCollector, led_ranges
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.gc.worker import GcWorker
from argosy.txn.leases.reaper import LeaseKeeper
lazy from argosy.runtime.monitoring import collector
lazy from argosy.runtime.monitoring.collector import Collector

EVENTS_PER_NAME_MAX: Final = 20  # The limit is per name, so that a thousand elections do not displace one move.


class MetricSources(NamedTuple):
    """The parts of a node that have counters and that its store does not expose."""

    log_store: LogStorePort
    router: Router
    gc_worker: GcWorker
    gc_collector: NodeCollector
    gc_cleaner: DroppedTableCleaner
    lease_keeper: LeaseKeeper
    busy_seconds: Callable[[], float]


class MonitoringEndpoint:
    """The handler of the monitoring queries. `store` returns the node's store, which is built after its services.

    The node's owner reports its events, provides `gateway_metrics`, and sets `is_stopping` when a shutdown begins.
    """

    def __init__(self, store: Callable[[], Store], sources: MetricSources) -> None:
        self.is_stopping = False
        self.gateway_metrics: Callable[[], dict[str, float]] = dict
        self.event_counts: Counter[str] = Counter()
        self._events: dict[str, deque[tuple[float, Mapping[str, object]]]] = {}
        self._store, self._sources = store, sources
        self._collector: Collector | None = None

    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """Return the handlers that the node registers, by message class."""
        return {GetNodeMetrics: self, CheckNodeHealth: self, GetRangeSummaries: self._summaries}

    def _summaries(self, request: Request) -> Coro[RangeSummaries]:
        yield from ()
        return RangeSummaries(
            tuple((each.group_id, each.mvcc.statistics.summary()) for each in led_ranges(self._store()))
        )

    def start(self, now: Callable[[], float] | None = None) -> "Collector":
        """Start counting and timing requests, unless that has begun already. `now` replaces the real clock."""
        if self._collector is None:
            self._collector = collector.Collector(self._store(), self._sources, self, now or Clock().now)
        return self._collector

    def __call__(self, request: Request) -> Coro[Any]:
        """Serve a query."""
        return self.start().serve(request.message)

    def record_event(self, name: str, fields: Mapping[str, object]) -> None:
        """Count an event of the node's log, and remember it for the console."""
        self.event_counts[name] += 1
        self._events.setdefault(name, deque(maxlen=EVENTS_PER_NAME_MAX)).append((wall_time(), fields))

    def events_after(self, after: float) -> tuple[NodeEvent, ...]:
        """Return the remembered events from after a wall time, in no particular order."""
        return tuple(
            NodeEvent(time, name, {field: str(value) for field, value in fields.items()})
            for name, events in self._events.items()
            for time, fields in events
            if time > after
        )


def monitoring_of(store: Store) -> MonitoringEndpoint:
    """Return the endpoint that a store has registered."""
    endpoint = store.hooks.services[GetNodeMetrics]
    assert isinstance(endpoint, MonitoringEndpoint), "every node registers a monitoring endpoint"
    return endpoint
