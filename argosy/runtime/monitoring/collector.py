"""The answers to the monitoring queries, from the counters and the state of a node."""

from collections.abc import Callable
from typing import Any, Final

from argosy.node.base.config import DISK_STALL_TEXT, DISK_STALL_WARNING_SECONDS, PD_GROUP_ID
from argosy.node.base.containment import contain, contained_errors
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send
from argosy.node.protocol.messages import Done, Refused
from argosy.node.raftstore.store import Store
from argosy.node.storage.log.store import LogStore
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus, ListNodes, ListNodesResponse
from argosy.ranges.state.statistics import NEVER
from argosy.runtime.monitoring.catch_up import CatchUp, lost_predecessors
from argosy.runtime.monitoring.endpoint import MetricSources, MonitoringEndpoint
from argosy.runtime.monitoring.messages import CheckNodeHealth, GetNodeMetrics, NodeMetricsResponse
from argosy.runtime.monitoring.meter import Histogram, RequestMeter
from argosy.txn.gc.collector import led_ranges
from argosy.txn.watch.endpoint import WatchEndpoint
from argosy.txn.watch.messages import PollWatches

PLACEMENT_DRIVER_SECONDS: Final = 1.0  # the timeout of a query to the placement driver
HUNG_DISK_SECONDS: Final = 20.0  # A log write that takes this long fails the liveness check.
_NOT_READY_STATES: Final = {"draining": "is drained", "leaving": "is being decommissioned", "removed": "was removed"}


class Collector:
    """The meters of one node, which run from its creation on."""

    def __init__(
        self, store: Store, sources: MetricSources, endpoint: MonitoringEndpoint, now: Callable[[], float]
    ) -> None:
        self._store, self._sources, self._endpoint = store, sources, endpoint
        self._requests, self._fsyncs = RequestMeter(now), Histogram()
        self._catch_up = CatchUp(store)
        store.on_reply = self._requests.on_reply
        if isinstance(sources.log_store, LogStore):
            sources.log_store.on_sync = self._on_sync

    def _on_sync(self, seconds: float) -> None:
        try:
            self._fsyncs.observe(seconds)
        except Exception as error:
            contain("the metrics of syncs", error)

    def serve(self, message: Any) -> Coro[Any]:
        """Serve a GetNodeMetrics or CheckNodeHealth."""
        if isinstance(message, CheckNodeHealth):
            reason = self._disk_problem(DISK_STALL_WARNING_SECONDS if message.readiness else HUNG_DISK_SECONDS)
            if message.readiness and not reason:
                reason = yield from self._not_ready_reason()
            return Refused(f"node {self._store.identity.node} {reason}") if reason else Done()
        assert isinstance(message, GetNodeMetrics), f"unexpected request for the monitoring service: {message!r}"
        store, cluster, listing = self._store, None, None
        if message.with_gauges and self._leads_placement_driver():
            cluster = yield Send(LOCAL_NODE, PD_GROUP_ID, 0, GetClusterStatus(), PLACEMENT_DRIVER_SECONDS)
        if isinstance(cluster, ClusterStatusResponse):
            listing = yield Send(LOCAL_NODE, PD_GROUP_ID, 0, ListNodes(), PLACEMENT_DRIVER_SECONDS)
        return NodeMetricsResponse(
            store.identity.incarnation,
            store.now,
            self._requests.requests(),
            self._requests.latencies(),
            self._requests.aborts(),
            self._fsyncs.buckets(),
            self._replica_values() | self._node_values() | self._service_values() if message.with_gauges else {},
            () if message.events_after is None else self._endpoint.events_after(message.events_after),
            cluster if isinstance(cluster, ClusterStatusResponse) else None,
            listing.nodes if isinstance(listing, ListNodesResponse) else (),
        )

    def _disk_problem(self, seconds_max: float) -> str:
        """Return a reason if a log write has taken this long, unless it only waits for space."""
        seconds = self._store.log_batcher.stall_seconds
        if seconds < seconds_max or any(each.write_error for each in self._store.replicas.disk_monitors):
            return ""
        return f"takes no writes: {DISK_STALL_TEXT} for {seconds:.0f} s"

    def _not_ready_reason(self) -> Coro[str]:
        """Return why clients should avoid this node, or an empty string.

        A few ranges without a quorum are no reason. Every node would then be avoided, although most keys are available.
        """
        store = self._store
        if self._endpoint.is_stopping:
            return "is shutting down"
        reply = yield from self._sources.router.call_pd(ListNodes(), PLACEMENT_DRIVER_SECONDS)
        if not isinstance(reply, ListNodesResponse) or store.is_partitioned():
            return "cannot reach a majority of the placement driver's members"
        if 2 * len(store.liveness.unavailable_groups().groups) > len(store.replicas.by_group):
            return "cannot reach a quorum for most of its replicas"
        state = next((each.state for each in reply.nodes if each.node == store.identity.node), "removed")
        if state in _NOT_READY_STATES:
            return _NOT_READY_STATES[state]
        if lost := lost_predecessors(reply.nodes, store.identity.node):
            return (
                f"replaces node {lost[0].node}, and waits for {sum(each.replicas for each in lost)} of its replicas to "
                f"be rebuilt; run `argosy decommission {lost[0].node}` to start that at once"
            )
        behind = yield from self._catch_up.count_behind()
        return f"is catching up on {behind} of its replicas" if behind else ""

    def _leads_placement_driver(self) -> bool:
        replica = self._store.replicas.by_group.get(PD_GROUP_ID)
        return replica is not None and replica.raft.leader_state is not None

    def _replica_values(self) -> dict[str, float]:
        store, leaders, apply_lag = self._store, 0, 0
        for replica in store.replicas.by_group.values():
            raft = replica.raft
            leaders += raft.leader_state is not None
            apply_lag += raft.commit - raft.applied
        events = self._endpoint.event_counts
        return {
            "replicas": len(store.replicas.by_group),
            "leaders": leaders,
            "apply_lag_entries": apply_lag,
            "replicas_without_quorum": len(store.liveness.unavailable_groups().groups),
            "elections": events["became range leader"] + events["became placement driver leader"],
            "snapshots_restored": events["restored snapshot"],
        }

    def _node_values(self) -> dict[str, float]:
        store = self._store
        values: dict[str, float] = {
            "busy_seconds": self._sources.busy_seconds(),
            "placement_requests": self._requests.placement_requests(),
            "overload_rejections": store.outbox.rejections,
            "memtable_load_ratio": store.state.load(),
            "writes_stalled": float(bool(store.write_stall_reason())),
            **self._endpoint.gateway_metrics(),
        }
        values["internal_errors"] = values.get("internal_errors", 0) + contained_errors.total()
        if store.replicas.disk_monitors:
            values["disk_headroom_bytes"] = min(each.write_headroom for each in store.replicas.disk_monitors)
        return values

    def _garbage_values(self) -> dict[str, float]:
        worker = self._sources.gc_worker
        collector = self._sources.gc_collector
        summaries = [each.mvcc.statistics.summary() for each in led_ranges(self._store)]
        return {
            "gc_passes": worker.completed_passes,
            "gc_failed_passes": worker.failed_passes,
            "gc_removed_rows": worker.removed_rows + collector.removed_rows,
            "gc_refused_deletions": self._sources.gc_cleaner.refused_deletions,
            "gc_surveys": collector.surveys,
            "gc_lag_seconds": collector.lag_seconds(),
            "gc_safe_point": collector.safe_point,
            "live_bytes": sum(each.live_bytes for each in summaries),
            "dead_bytes": sum(each.size - each.live_bytes for each in summaries),
            "oldest_garbage": min(
                (each.oldest_garbage for each in summaries if each.oldest_garbage != NEVER), default=0
            ),
            "oldest_intent": min((each.oldest_intent for each in summaries if each.oldest_intent != NEVER), default=0),
            "newest_write": max((each.newest_write for each in summaries if each.newest_write != NEVER), default=0),
        }

    def _service_values(self) -> dict[str, float]:
        watch_endpoint, sources = self._store.hooks.services[PollWatches], self._sources
        assert isinstance(watch_endpoint, WatchEndpoint), "every node registers a watch endpoint"
        watches, leases = watch_endpoint.counters, sources.lease_keeper.counters
        return {
            **self._garbage_values(),
            "watches": watches.requests,
            "watch_buffer_bytes": watches.tracker_bytes,
            "watch_changes": watches.changes_sent,
            "watch_rejections": watches.rejections,
            "leases": sources.lease_keeper.lease_count,
            "leases_granted": leases.granted,
            "leases_renewed": leases.renewed,
            "leases_expired": leases.expired,
            "leases_revoked": leases.revoked,
        }
