"""Putting a node together: which machine a group replicates, which services the node offers, what runs behind.

Owns the wiring of the floors, and nothing that decides: embedded nodes, `argosy start` and the simulator all build
their host here. Does not own the directory on disk, links or drivers. Read next: node/raftstore/store.py, argosy/runtime/embedded.py.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import argosy.ranges.state.unsafe_recovery  # noqa: F401  (registers what a recovery puts at the end of a range's log)
from argosy.node.base.config import PD_GROUP_ID, NodeSettings
from argosy.node.base.coroutine import Coro, Spawn
from argosy.node.protocol.ports import LogStorePort, NodeIdentity, StateStorePort, StoreHooks
from argosy.node.protocol.state_machine import StateMachine
from argosy.node.raft.messages import Configuration, Member
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import initial_replica_state
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog, RunController
from argosy.ranges.placement.controller.controller import OperatorController
from argosy.ranges.placement.controller.heartbeat_sender import HeartbeatSender, LocalReplicas
from argosy.ranges.placement.metadata.format import CatalogRow, bootstrap_rows
from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import Router
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.safe_point import SafePointTracker
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.config import DEFAULT_RETENTION, TXN_LIVENESS_SECONDS, Retention

FIRST_NODE = 1
FIRST_RANGE = 1


@dataclass(frozen=True, slots=True)
class BootstrapData:
    """What stands on the disk of a fresh cluster's first node: rows, and each group's (applied index, mark)."""

    rows: tuple[CatalogRow, ...]
    replica_states: dict[int, tuple[int, bytes]]


def bootstrap_data(
    cluster: bytes, address: str, rules: ClusterSettings | None = None, labels: tuple[tuple[str, str], ...] = ()
) -> BootstrapData:
    """Group 0 with the catalog, group 1 over all keys, each with one voter on node 1, which has these labels."""
    single_voter = Configuration(1, 2, (Member(1, FIRST_NODE),))
    replica_states = {
        PD_GROUP_ID: (1, initial_replica_state(single_voter, b"")),
        FIRST_RANGE: (1, initial_replica_state(single_voter, RangeState(MIN_KEY, MAX_KEY).pack())),
    }
    return BootstrapData(tuple(bootstrap_rows(cluster, address, labels, rules)), replica_states)


def build_store(
    identity: NodeIdentity,
    log_store: LogStorePort,
    state_store: StateStorePort,
    rng: Callable[[], float],
    settings: NodeSettings,
    now: float,
    wall_clock: Callable[[], float],
    pd_members: Sequence[tuple[int, str]],
    on_pd_members_changed: Callable[[tuple[tuple[int, str], ...]], None] = lambda _: None,
    retention: Retention = DEFAULT_RETENTION,
    intent_timeout: float = TXN_LIVENESS_SECONDS,
    cold_seconds: float = MERGE_IDLE_SECONDS,
    store_class: type[Store] = Store,
) -> Store:
    """A host over these ports, with everything that runs on a node.

    `control` are the last known (node, address) of group 0's members; `learned` is told when they change, so that the
    disk may keep them. `calendar` is the time of day in seconds, for `retention`; `patience` is X3's (txn/coordinator/intent_resolver.py).
    Small neighbours merge that were left alone for `cold_seconds`. `make` is `Host`, or a kind of it."""
    router = Router(_initial_range_cache(identity, pd_members), rng, lambda: store.now)
    silent: dict[int, float] = {}  # nodes, and for how many seconds
    range_cache, resolver, controller = (
        router.range_cache,
        IntentResolver(router, intent_timeout),
        OperatorController(router),
    )
    drive = _placement_leader_task(
        controller, SafePointTracker(router, GcWorker(router, resolver), retention, wall_clock, identity.cluster)
    )
    settle, ticks = resolver.resolve, router.get_timestamps  # bound once: each range keeps them

    def machine(group_id: int, replica_state: bytes, view: StateStorePort) -> StateMachine:
        if group_id == PD_GROUP_ID:
            catalog = ClusterCatalog(view, replica_state, drive, identity.node)
            catalog.max_staleness_seconds, catalog.retention_seconds, catalog.inherited_silence = (
                retention.max_staleness_seconds,
                retention.seconds,
                silent,
            )
            catalog.cluster_view.merge_idle_seconds = cold_seconds
            catalog.is_connected = lambda node: node == identity.node or node in store.outbox.connection_by_node
            _learn_member_addresses(range_cache, catalog)
            return catalog
        return RangeStateMachine(group_id, view, replica_state, settle, ticks)

    services = {**TxnCoordinator(router, resolver).services(), **controller.services}
    hooks = StoreHooks(machine, services, ticks, lambda: _local_timestamp(store, router), range_cache)
    store = store_class(identity, log_store, state_store, hooks, rng, settings, now)

    def learn(addresses: tuple[tuple[int, str], ...], routes: tuple[tuple[int, str], ...]) -> None:
        nonlocal pd_members
        range_cache.replace_addresses(addresses)
        range_cache.update_pd_nodes(routes)
        if routes and routes != pd_members:  # the directory may have heard of it before, from another node
            pd_members = routes
            on_pd_members_changed(routes)

    _start_tasks(store, HeartbeatSender(LocalReplicas(store, learn, silent), router.call_pd))
    return store


def _start_tasks(store: Store, reporter: HeartbeatSender) -> None:
    """Start the background tasks that every node runs."""
    for task in (reporter.run(), store.scrubber.verify_forever(), store.scrubber.compare_forever()):
        store.start_task(task)


def _initial_range_cache(identity: NodeIdentity, pd_members: Sequence[tuple[int, str]]) -> RangeCache:
    """What a node knows of others when it starts."""
    range_cache = RangeCache()
    range_cache.update_pd_nodes(pd_members)
    range_cache.update_addresses([(identity.node, identity.address)])  # last: it may have moved since
    return range_cache


def _learn_member_addresses(range_cache: RangeCache, catalog: ClusterCatalog) -> None:
    """All of group 0 may have begun anew, before any of them was told where the others are."""
    living = [row for row in catalog.nodes.values() if row.state != "removed"]
    unknown = [row for row in living if range_cache.address(row.node) is None]
    range_cache.update_addresses((row.node, row.address) for row in unknown)


def _placement_leader_task(controller: OperatorController, safe_point_tracker: SafePointTracker) -> RunController:
    """What runs where group 0 is led: the collecting beside the moves."""

    def drive(catalog: ClusterCatalog, term: int) -> Coro[None]:
        yield Spawn(safe_point_tracker.run(lambda: catalog.is_leader_in(term)))
        yield from controller.run(catalog, term)

    return drive


def _local_timestamp(store: Store, router: Router) -> int | None:
    """A tick at once, where this node leads group 0."""
    catalog = store.local_reader.leased_machine(PD_GROUP_ID)
    timestamp = catalog.allocate_timestamp(store.now) if isinstance(catalog, ClusterCatalog) else None
    if timestamp is not None:
        router.observe_timestamp(timestamp)
    return timestamp
