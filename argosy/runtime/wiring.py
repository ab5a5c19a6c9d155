"""Assembly of a node from the node, range and transaction layers.

This module chooses each group's state machine, and registers the node's services and background tasks. Embedded nodes,
`argosy start` and the simulator all build their store here.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from hashlib import blake2b
from math import inf
from typing import Any

import argosy.ranges.state.unsafe_recovery
import argosy.txn.requests.etcd
import argosy.txn.requests.export
import argosy.txn.requests.locked_commit
import argosy.txn.requests.pin
import argosy.txn.requests.sample
import argosy.txn.requests.skipped  # noqa: F401  (these register the requests for locks, etcd's API, backups and SQL)
from argosy.node.base.config import PD_GROUP_ID, NodeSettings
from argosy.node.base.coroutine import Coro, Spawn
from argosy.node.protocol.access import Authority
from argosy.node.protocol.ports import LogStorePort, NodeIdentity, StateStorePort, StoreHooks
from argosy.node.protocol.state_machine import Request, StateMachine
from argosy.node.protocol.versions import CLUSTER_VERSIONS, VersionGate
from argosy.node.raft.messages import Configuration, Member
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import initial_replica_state
from argosy.ranges.base.config import SIZES_VERSION
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, SQL_SPACE
from argosy.ranges.base.sizes import oversized_in_request
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog, RunController
from argosy.ranges.placement.controller.controller import OperatorController
from argosy.ranges.placement.controller.heartbeat_sender import HeartbeatSender, LocalReplicas
from argosy.ranges.placement.controller.outage import OutageService
from argosy.ranges.placement.controller.timestamp_relay import TimestampRelay
from argosy.ranges.placement.metadata.format import CatalogRow, bootstrap_rows
from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS, SUSPECT_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings, NodeHeartbeatResponse, RelayTimestamps
from argosy.ranges.placement.protocol.outage import GetKnownRules
from argosy.ranges.placement.scheduler.relays import DEFAULT_RELAY_LIMITS, RelayLimits
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import Router
from argosy.ranges.state.blocks import BlockCache
from argosy.ranges.state.state_machine import ClusterKnowledge, RangeState, RangeStateMachine
from argosy.ranges.state.statistics import EMPTY_SUMMARY
from argosy.runtime.addresses import SavedAddresses
from argosy.runtime.housekeeping import Housekeeping
from argosy.runtime.memory.timestamp_caches import limit_timestamp_caches
from argosy.runtime.monitoring.endpoint import MetricSources, MonitoringEndpoint
from argosy.txn.access.follower import RulesFollower
from argosy.txn.access.size_monitor import enforce_sizes, monitor_sizes
from argosy.txn.activity.relay import GatewayRelay
from argosy.txn.contention.endpoint import LockEndpoint
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.collector import NodeCollector
from argosy.txn.gc.hold_service import HoldService
from argosy.txn.gc.safe_point import SafePointTracker
from argosy.txn.gc.worker import GcWorker
from argosy.txn.leases.checkpoints import LeaseClocks
from argosy.txn.leases.reaper import LeaseKeeper
from argosy.txn.protocol.config import DEFAULT_RETENTION, TXN_LIVENESS_SECONDS, Retention
from argosy.txn.protocol.programs import PROGRAM_LOADERS, ProgramRun
from argosy.txn.watch.endpoint import WatchEndpoint
from argosy.txn.watch.limits import WatchLimits, limits_for
from argosy.txn.watch.messages import PollWatches

FIRST_NODE = 1
FIRST_RANGE = 1


def _load_sql_program(program: bytes, arguments: bytes) -> ProgramRun:
    from argosy.sql.pushdown.evaluation import load_program  # A node that serves no SQL never loads it.

    return load_program(program, arguments)


PROGRAM_LOADERS[SQL_SPACE] = _load_sql_program


@dataclass(frozen=True, slots=True)
class BootstrapData:
    """The initial state of a new cluster's first node: rows, and each group's (applied index, replica state)."""

    rows: tuple[CatalogRow, ...]
    replica_states: dict[int, tuple[int, bytes]]


def bootstrap_data(
    cluster: bytes, address: str, settings: ClusterSettings | None = None, labels: tuple[tuple[str, str], ...] = ()
) -> BootstrapData:
    """Return the data of a new cluster: the placement driver and one range over all keys, both only on node 1.

    The cluster has the highest version of this release.
    """
    single_voter = Configuration(1, 2, (Member(1, FIRST_NODE),))
    first_range = RangeState(MIN_KEY, MAX_KEY, summary=EMPTY_SUMMARY.pack())
    replica_states = {
        PD_GROUP_ID: (1, initial_replica_state(single_voter, b"")),
        FIRST_RANGE: (1, initial_replica_state(single_voter, first_range.pack())),
    }
    return BootstrapData(
        tuple(bootstrap_rows(cluster, address, labels, settings, CLUSTER_VERSIONS.highest)), replica_states
    )


def build_store(
    identity: NodeIdentity,
    log_store: LogStorePort,
    state_store: StateStorePort,
    rng: Callable[[], float],
    settings: NodeSettings,
    now: float,
    wall_clock: Callable[[], float],
    addresses: SavedAddresses,
    retention: Retention = DEFAULT_RETENTION,
    intent_timeout: float = TXN_LIVENESS_SECONDS,
    cold_seconds: float = MERGE_IDLE_SECONDS,
    store_class: type[Store] = Store,
    watch_limits: WatchLimits | None = None,
    busy_seconds: Callable[[], float] = float,
    versions: VersionGate | None = None,
    relay_limits: RelayLimits = DEFAULT_RELAY_LIMITS,
) -> Store:
    """Build a node's store over the given storage, and start its background tasks.

    `wall_clock` measures `retention`. `intent_timeout` is how long an intent's owner may take before it is aborted
    (rule X3). Small ranges merge after `cold_seconds` without use. `busy_seconds` returns the driver's total busy time.
    """
    router, scale = _node_router(identity, addresses, rng, lambda: store.now), settings.memory_scale
    silent_seconds: dict[int, float] = {}  # how long each node has gone without a heartbeat
    resolver, controller = IntentResolver(router, intent_timeout), OperatorController(router)
    gc_worker, lease_keeper = GcWorker(router, resolver), _lease_keeper(identity, router, settings, now, wall_clock)
    tracker = SafePointTracker(router, gc_worker, retention, wall_clock, identity.cluster)
    locks = LockEndpoint(lambda: store, router.range_cache.nodes, lease_keeper)
    versions = versions or VersionGate()
    outage = OutageService(lambda: store, router, retention.max_staleness_seconds)
    make_range = _range_factory(router, resolver, locks, versions, outage, scale)

    def make_machine(group_id: int, state: bytes, view: StateStorePort) -> StateMachine:
        if group_id != PD_GROUP_ID:
            return make_range(group_id, view, state)
        catalog = ClusterCatalog(view, state, _leader_task(controller, tracker, router), identity.node, wall_clock)
        return _configure_catalog(catalog, lambda: store, router, retention, silent_seconds, cold_seconds, relay_limits)

    coordinator = TxnCoordinator(router, resolver, scale, versions)
    services = {**coordinator.services(), **controller.services, **locks.services()}
    services |= HoldService(router, retention, wall_clock).services() | outage.services()
    collector = NodeCollector(lambda: store, rng, busy_seconds, retention.gc_interval_seconds)
    sources = MetricSources(log_store, router, gc_worker, collector, tracker.dropped_tables, lease_keeper, busy_seconds)
    services[PollWatches] = WatchEndpoint(lambda: store, resolver.resolve, watch_limits or limits_for(retention, scale))
    hooks = _store_hooks(lambda: store, sources, make_machine, services, versions)
    store: Store = store_class(identity, log_store, state_store, hooks, rng, settings, now)
    hooks.try_timestamps = partial(_local_timestamps, store, router)
    _start_tasks(store, sources, outage, coordinator, addresses, silent_seconds)
    hooks.housekeeping = Housekeeping(store, router, lease_keeper, tracker, collector)
    return store


def _lease_keeper(
    identity: NodeIdentity, router: Router, settings: NodeSettings, now: float, wall_clock: Callable[[], float]
) -> LeaseKeeper:
    """Return the keeper of TTL leases. Its clock's id includes the node, because cloned machines share a boot."""
    name = repr((identity.cluster, identity.node, identity.boot or identity.incarnation))
    clock_id = int.from_bytes(blake2b(name.encode(), digest_size=8).digest())
    clocks = LeaseClocks(
        clock_id, now, router.now, wall_clock, lambda: settings.is_embedded and len(router.range_cache.nodes()) == 1
    )
    return LeaseKeeper(router, clocks, settings.clock_rate_error)


def _range_factory(
    router: Router,
    resolver: IntentResolver,
    locks: LockEndpoint,
    versions: VersionGate,
    outage: OutageService,
    scale: float,
) -> Callable[[int, StateStorePort, bytes], RangeStateMachine]:
    """Return the function that creates a range from its group id, rows and state. All ranges share the rest."""
    return partial(
        RangeStateMachine,
        resolve_intent=resolver.resolve,
        get_timestamps=router.get_timestamps,
        leader_observer=locks,
        large_txn_agent=resolver.large,
        cluster=ClusterKnowledge(versions, lambda: router.min_start_ts, outage.owing_leaders, BlockCache(scale)),
    )


def _store_hooks(
    store: Callable[[], Store],
    sources: MetricSources,
    make_machine: Callable[[int, bytes, StateStorePort], StateMachine],
    services: Mapping[type, Callable[[Request], Coro[Any]]],
    versions: VersionGate,
) -> StoreHooks:
    """Return the hooks of a store. `store` returns that store, which is built after them."""
    router = sources.router
    rules = RulesFollower(router)
    services = {
        **services,
        **MonitoringEndpoint(store, sources).services(),
        **GatewayRelay(store, router.range_cache).services(),
        GetKnownRules: rules.serve,
        RelayTimestamps: TimestampRelay(store, router).serve,
    }
    hooks = StoreHooks(make_machine, services, router.get_timestamps, lambda _: None, router.range_cache)
    hooks.create_authority = lambda: _start_authority(store(), router, rules)
    hooks.versions = versions
    versions.sizes_version, versions.oversized_part = SIZES_VERSION, oversized_in_request
    return hooks


def _start_tasks(
    store: Store,
    sources: MetricSources,
    outage: OutageService,
    coordinator: TxnCoordinator,
    addresses: SavedAddresses,
    silent_seconds: dict[int, float],
) -> None:
    """Start the background tasks that every node runs."""
    update_routes = partial(addresses.update, store.identity.node, sources.router.range_cache)
    replicas = LocalReplicas(store, update_routes, silent_seconds)
    collector = sources.gc_collector
    sources.router.is_reachable = lambda node: store.outbox.is_reachable(node, store.now)

    def on_response(response: NodeHeartbeatResponse) -> None:
        collector.on_safe_point(response.safe_point)
        enforce_sizes(store.dispatcher.disk, response.full_databases)
        sources.router.timestamp_relay = response.timestamp_relay
        coordinator.avoided_until = store.avoided_until = store.now + SUSPECT_SECONDS if response.is_avoided else -inf

    heartbeat_sender = HeartbeatSender(
        replicas, outage.send_heartbeat, sources.busy_seconds, store.hooks.versions, on_response
    )
    for task in (heartbeat_sender.run(), store.scrubber.verify_forever(), store.scrubber.compare_forever()):
        store.start_task(task)
    store.start_task(collector.run())
    if store.settings.memory_scale < 1:
        store.start_task(limit_timestamp_caches(store))


def _start_authority(store: Store, router: Router, follower: RulesFollower) -> Authority:
    """Start following the access rules. Only a node whose clients can have users imports the checks."""
    from argosy.txn.access.authority import NodeAuthority
    from argosy.txn.access.grants_follower import GrantsFollower

    store.start_task(follower.run())
    return NodeAuthority(follower, GrantsFollower(router, follower, store.start_task), store.access.audit)


def _node_router(
    identity: NodeIdentity, addresses: SavedAddresses, rng: Callable[[], float], clock: Callable[[], float]
) -> Router:
    """Return a router with the addresses that a node knows at startup."""
    range_cache = RangeCache()
    range_cache.update_addresses(addresses.peers)
    range_cache.update_pd_nodes(addresses.pd_members)
    # This comes last, because the node's own address may have changed.
    range_cache.learn_addresses([(identity.node, identity.address)], ((identity.node, identity.incarnation),))
    router = Router(range_cache, rng, clock)
    router.cluster = identity.cluster
    router.raises_internal_errors = False
    return router


def _configure_catalog(
    catalog: ClusterCatalog,
    store: Callable[[], Store],
    router: Router,
    retention: Retention,
    silent_seconds: dict[int, float],
    cold_seconds: float,
    relay_limits: RelayLimits,
) -> ClusterCatalog:
    catalog.is_connected = lambda node: node in store().outbox.connection_by_node or node == store().identity.node
    catalog.relay_limits = relay_limits
    catalog.inherited_silence = silent_seconds
    catalog.cluster_view.merge_idle_seconds = cold_seconds
    catalog.max_staleness_seconds = retention.max_staleness_seconds
    catalog.retention_seconds = retention.seconds
    _learn_member_addresses(router.range_cache, catalog)
    return catalog


def _learn_member_addresses(range_cache: RangeCache, catalog: ClusterCatalog) -> None:
    """Copy unknown addresses from the catalog, in case all placement driver members restarted without them."""
    members = [row for row in catalog.nodes.values() if row.state != "removed"]
    range_cache.add_unknown_addresses((row.node, row.address) for row in members)


def _leader_task(controller: OperatorController, safe_point_tracker: SafePointTracker, router: Router) -> RunController:
    """Return the task of the placement driver's leader, which advances the safe point and runs the controller."""

    def run_as_leader(catalog: ClusterCatalog, term: int) -> Coro[None]:
        yield Spawn(safe_point_tracker.run(lambda: catalog.is_leader_in(term)))
        yield Spawn(monitor_sizes(router, catalog, term))
        yield from controller.run(catalog, term)

    return run_as_leader


def _local_timestamps(store: Store, router: Router, count: int) -> int | None:
    """Allocate timestamps locally if this node holds the placement driver's lease, otherwise return None."""
    catalog = store.local_reader.leased_machine(PD_GROUP_ID)
    if not isinstance(catalog, ClusterCatalog):
        return None
    router.min_start_ts = catalog.gc_bounds.min_start_ts  # A relay passes it on with these timestamps (rule GC4).
    timestamp = catalog.allocate_timestamps(count, store.now)
    if timestamp is not None:
        router.observe_timestamp(timestamp)
    return timestamp
