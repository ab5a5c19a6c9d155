"""The services of a node, and the tasks that belong to them."""

from collections.abc import Callable
from functools import partial
from math import inf
from typing import Any

from argosy.node.base.codec import Message
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Spawn
from argosy.node.protocol.access import Authority
from argosy.node.protocol.messages import NotLeader, Refused
from argosy.node.protocol.state_machine import Request
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.controller.controller import OperatorController
from argosy.ranges.placement.controller.lost_ranges import create_range, find_replicas
from argosy.ranges.placement.controller.timestamp_relay import TimestampRelay
from argosy.ranges.placement.protocol.config import SUSPECT_SECONDS
from argosy.ranges.placement.protocol.lost_ranges import CreateRange, FindReplicas
from argosy.ranges.placement.protocol.messages import NodeHeartbeatResponse, RelayTimestamps
from argosy.ranges.placement.protocol.outage import GetKnownRules
from argosy.runtime.monitoring.endpoint import MetricSources, MonitoringEndpoint
from argosy.txn.access.follower import RulesFollower
from argosy.txn.access.timestamps import GetIssuedTimestamp, IssuedTimestamps
from argosy.txn.activity.relay import GatewayRelay
from argosy.txn.client.locks.requests import unlock
from argosy.txn.contention.endpoint import LockEndpoint
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.ending import EndTxn, TxnEnder
from argosy.txn.gc.hold_service import HoldService
from argosy.txn.placement.kept_splits import keep_split, list_splits, review_splits, split_unpublished
from argosy.txn.placement.messages import (
    ExportRules,
    GetKeptSplits,
    GetStoragePlacement,
    KeepSplit,
    SplitUnpublished,
    StoragePlacement,
)
from argosy.txn.size_limits.monitor import enforce_sizes, monitor_sizes
from argosy.txn.watch.endpoint import WatchEndpoint
from argosy.txn.watch.limits import limits_for
from argosy.txn.watch.messages import PollWatches
lazy from argosy.runtime.wiring import NodeParts
lazy from argosy.txn.access.authority import NodeAuthority
lazy from argosy.txn.access.grants_follower import GrantsFollower
lazy from argosy.txn.placement.follower import STALE_RULES, RuleFollower
lazy from argosy.txn.placement.service import answer


class NodeServices:
    """The handlers of a node's service requests. Creating this registers them with the store."""

    def __init__(self, parts: "NodeParts") -> None:
        self._store = store = parts.store
        self._router = router = parts.router
        self._controller = OperatorController(router)
        self._ender = TxnEnder(store, router, parts.resolver, partial(unlock, router, prefixes=(), kept_modes=None))
        self._coordinator = TxnCoordinator(router, parts.resolver, store.settings.memory_scale, self._ender)
        self._rules = RulesFollower(router)
        self._issued = IssuedTimestamps(router, lambda: parts.outage.read_ts)
        self._led_catalog: ClusterCatalog | None = None
        self._placement_follower: RuleFollower | None = None
        self._locks = LockEndpoint(lambda: store, router.range_cache.nodes)
        parts.lease_keeper.next_observer = self._locks
        store.hooks.on_node_connected = self._locks.on_node_connected
        store.hooks.has_state_to_hand_over = self._locks.has_stray_locks
        store.hooks.services = self._handlers(parts)
        store.services.handlers |= store.hooks.services
        store.start_task(store.scrubber.verify_forever())
        store.start_task(store.scrubber.compare_forever())

    def _handlers(self, parts: "NodeParts") -> dict[type, Callable[[Request], Coro[Any]]]:
        store, router = self._store, self._router
        sources = MetricSources(
            parts.log_store,
            router,
            parts.gc_worker,
            parts.collector,
            parts.tracker.dropped_tables,
            parts.lease_keeper,
            parts.busy_seconds,
        )
        watch_limits = parts.watch_limits or limits_for(store.settings.memory_scale)
        return {
            **self._coordinator.services(),
            **self._controller.services,
            **self._locks.services(),
            **HoldService(router, parts.retention, parts.wall_clock).services(),
            **parts.outage.services(),
            GetIssuedTimestamp: self._issued.serve,
            **MonitoringEndpoint(lambda: store, sources).services(),
            **GatewayRelay(lambda: store, router.range_cache).services(),
            EndTxn: self._ender.serve,
            PollWatches: WatchEndpoint(lambda: store, parts.resolver.resolve, watch_limits, parts.retention),
            FindReplicas: partial(find_replicas, store),
            CreateRange: partial(create_range, store, router),
            GetKnownRules: self._rules.serve,
            RelayTimestamps: TimestampRelay(lambda: store, router).serve,
            **dict.fromkeys((ExportRules, GetStoragePlacement), self._serve_placement),
            **dict.fromkeys((KeepSplit, GetKeptSplits, SplitUnpublished), self._serve_placement),
        }

    def _serve_placement(self, request: Request) -> Coro[Message]:
        needs_update = isinstance(request.message, ExportRules) and request.message.is_fresh
        is_current = not needs_update
        if needs_update and (context := self._controller.context):
            is_current = not context.catalog.placement_rules or (yield from self._rule_follower().catch_up(context))
        if (context := self._controller.context) is None:
            return NotLeader(PD_GROUP_ID, self._router.range_cache.leaders.get(PD_GROUP_ID, 0))
        if isinstance(request.message, KeepSplit):
            return (yield from keep_split(self._router, context.catalog, request.message.key))
        if isinstance(request.message, GetKeptSplits):
            return (yield from list_splits(self._router, context.catalog, request.message.prefix))
        if isinstance(request.message, SplitUnpublished):
            return (yield from split_unpublished(self._router, context.catalog, request.message.key))
        if not is_current:
            return Refused(STALE_RULES, retryable=True)
        unreadable = () if self._placement_follower is None else self._placement_follower.unreadable
        reply = answer(context.catalog, request.message, unreadable)
        if isinstance(reply, StoragePlacement) and reply.is_outside:  # The rule may have yet to gain the storage.
            yield Spawn(self._rule_follower().poll(context))
        return reply

    def _rule_follower(self) -> RuleFollower:
        self._placement_follower = self._placement_follower or RuleFollower(self._router, self._controller.execute)
        return self._placement_follower

    def on_heartbeat_response(self, response: NodeHeartbeatResponse) -> None:
        """Apply the size limits, send clients elsewhere if this node is sick, and let placement rules follow SQL."""
        store = self._store
        enforce_sizes(store.dispatcher.disk, response.full_databases)
        store.avoided_until = store.now + SUSPECT_SECONDS if response.is_avoided else -inf
        self._coordinator.avoided_until = store.avoided_until
        if self._led_catalog is not None and self._led_catalog.placement_rules and (leader := self._controller.context):
            store.start_task(self._rule_follower().poll(leader))

    def lead(self, catalog: ClusterCatalog, term: int, delay: float) -> Coro[None]:
        """Measure the databases, keep splits and run the controller, for one term of the placement driver."""
        self._led_catalog = catalog
        yield Spawn(monitor_sizes(self._router, catalog, term))
        yield Spawn(review_splits(self._router, catalog, term))
        yield from self._controller.run(catalog, term, delay)

    def start_authority(self) -> Authority:
        """Start following the access rules."""
        store = self._store
        store.start_task(self._rules.run())
        grants = GrantsFollower(self._router, self._rules, store.start_task)
        return NodeAuthority(self._rules, grants, self._issued, store.access.audit)
