"""Size checks for every container in every component of a node.

Some containers have a bound that holds at all times. Containers are found by introspection, so a new one is covered
automatically: it must be empty on an idle node, unless it is listed in `RETAINED_WHEN_IDLE`.
"""

import sys
from collections import deque
from collections.abc import Iterator
from dis import get_instructions
from functools import cache
from itertools import chain
from types import FunctionType
from typing import Any

from argosy.node.base.config import (
    DEFERRED_QUERIES_MAX,
    INBOX_REQUESTS_MAX,
    LOG_RETAINED_ENTRIES,
    MEMTABLE_ROWS_MAX,
    PARKED_REQUESTS_MAX,
)
from argosy.node.protocol.events import RecoveredLog
from argosy.node.raftstore.outbox import WAITING_REQUESTS_MAX
from argosy.ranges.base.config import TS_CACHE_KEYS_MAX
from argosy.testing.checkers.history import Violation

CONTAINERS = (list, dict, deque, set)
IDLE_SIZE_MAX = 64  # for containers that may stay non-empty; a simulated cluster has few nodes, groups and keys

NODE_BOUNDS = {
    "ObservedStore._inbox": INBOX_REQUESTS_MAX,
    "CommandBatcher.batched": INBOX_REQUESTS_MAX,
    "TimestampQueue.waiting": 0,
    "TimestampQueue.shares": 0,
    "Dispatcher.deferred": DEFERRED_QUERIES_MAX,
    "Outbox._awaiting_dial": 10 * WAITING_REQUESTS_MAX,
    **dict.fromkeys(("Outbox._raft", "Outbox._replies", "Outbox._requests", "Outbox._support"), 0),
    **dict.fromkeys(("Outbox._snapshots", "Outbox._dials", "Outbox._disconnects"), 0),
    "CheckedStateStore._unsealed_rows": MEMTABLE_ROWS_MAX,
}
"""The bounds per node, which hold between any two steps."""

REPLICA_BOUNDS = {
    "PendingRequests.parked": PARKED_REQUESTS_MAX,
    "PendingRequests.unproposed": 0,
    "PendingRequests.queued_reads": 0,
    "RangeLeaderState._recent": TS_CACHE_KEYS_MAX,
    "RangeLeaderState._older": TS_CACHE_KEYS_MAX + 1,
    "RaftLog.entries": 2 * LOG_RETAINED_ENTRIES,
}
"""The bounds per replica, which hold between any two steps."""

_BOUNDED = frozenset((*NODE_BOUNDS, *REPLICA_BOUNDS, "CoroutineRunner._timers"))

RETAINED_WHEN_IDLE = {
    **dict.fromkeys(
        (
            "ClusterCatalog.nodes",
            "ClusterCatalog.removed_nodes",
            "PendingRequests.node_by_replica",
            "ReplicaManager.by_group",
            "ReplicaManager.tombstones",
        ),
        "one item per existing node or replica",
    ),
    **dict.fromkeys(
        (
            "Outbox.connection_by_node",
            "Outbox.node_by_connection",
            "Outbox._last_dial",
            "Outbox._lost_since",
            "SupportManager._peers",
        ),
        "connections and their peers",
    ),
    **dict.fromkeys(("ReplicaLiveness._groups_by_nodes", "ObservedStore._changed_groups"), "groups, until they change"),
    **dict.fromkeys(
        (
            "CatalogLeaderState._pending_drops",
            "CatalogLeaderState._last_heard",
            "CatalogLeaderState.is_warming",
            "CatalogLeaderState._vitals",
            "CatalogLeaderState._replicas_by_group",
            "CatalogLeaderState._nodes_with_replicas",
        ),
        "the contents of node heartbeats",
    ),
    "CatalogLeaderState.timestamp_relays": "a number for each node",
    "CatalogLeaderState._pauses": "the recent pauses of each node",
    "CatalogLeaderState._possible_suspects": "nodes whose heartbeats are late",
    "CatalogLeaderState._latest_heartbeat": "a number for each node",
    **dict.fromkeys(
        ("CatalogLeaderState._silent_since", "ClusterCatalog.inherited_silence"), "nodes that send no heartbeats"
    ),
    **dict.fromkeys(
        ("RangeLeaderState._recent", "RangeLeaderState._older", "RaftLog.entries"), "bounded by REPLICA_BOUNDS"
    ),
    "ReplicaManager._logs_without_state": "the term and vote of a possible member, without entries",
    "ReplicaManager._replay_targets": "a number for each group",
    "RangeLeaderState.collided": "at most COLLIDED_KEYS_MAX keys",
    "RangeLeaderState.write_pauses": "a bounded number of expired pauses, until the next write",
    "Scrubber._digests": "the latest digests",
    "CatalogLeaderState.replaced": "the latest replacements",
    "ReplicaManager._lagging": "groups, until they next advance",
    "CoroutineRunner._sleeping": "background tasks that run on every node",
    "CoroutineRunner._signal_waits": "those of the tasks that wait for a signal",
    "CoroutineRunner._timers": "the timers of those tasks, and those of finished waits until the next sweep",
    "CoroutineRunner._busy_until": "a time for each node",
    "CoroutineRunner.answered_at": "a time for each node",
    "ReplicaTimers._timeouts": "timeouts of woken tokens, for a few seconds; the placement driver is never idle",
    "Dispatcher._closed_connections": "client connections that closed shortly before the most recent one",
    "Outbox._dial_slow_at": "dials to nodes that have just gone down",
    "AccessControl.user_by_connection": "open connections",
    "SupportManager._slow_latencies": "the samples of the last few seconds",
    "Services.handlers": "a static table",
    **dict.fromkeys(
        ("CheckedStateStore._applied_index", "CheckedStateStore._tombstones", "CheckedLogStore._pending_compactions"),
        "a number for each group",
    ),
    **dict.fromkeys(("RealStateStore._applied_index", "RealStateStore._tombstones"), "a number for each group"),
    **dict.fromkeys(
        ("RealLogStore._pending_compactions", "RealLogStore._compaction_limits"), "a number for each group"
    ),
    **dict.fromkeys(("CheckedStateStore._rows", "RealStateStore._rows"), "the rows"),
    "RealLogStore._pending_operations": "compactions that wait for the next log record",
    **dict.fromkeys(
        ("CheckedLogStore._submitted_logs", "RealLogStore._submitted_logs"), "a copy of each submitted log"
    ),
}
"""The containers that may be non-empty on an idle node, each with the reason."""

GROWS_WITH_DATA = (
    "Services.handlers",  # It has an entry for each kind of service request, and never changes.
    "CheckedStateStore._rows",
    "RealStateStore._rows",
    "RaftLog.entries",
    "RangeLeaderState._recent",
    "RangeLeaderState._older",
)  # These grow with reads and writes, up to the bounds above.


def container_sizes(node: Any, only: frozenset[str] | None = None) -> dict[str, int]:
    """Return "Class.attribute" -> item count, summed over all instances. A dict of lists counts the lists' items."""
    sizes: dict[str, int] = {}
    for component in _components(node):
        for name, value in _attributes(component, only):
            if isinstance(value, CONTAINERS):
                key = f"{type(component).__name__}.{name}"
                sizes[key] = sizes.get(key, 0) + _item_count(value)
    return sizes


def check_bounds(node: Any) -> None:
    """Raise `Violation` if a container exceeds its configured bound."""
    sizes, groups = container_sizes(node, _BOUNDED), len(node.store.replicas.by_group)
    bounds = [*NODE_BOUNDS.items(), *((name, each * groups) for name, each in REPLICA_BOUNDS.items())]
    for name, bound in [*bounds, ("CoroutineRunner._timers", node.store.coroutines._sweep_threshold)]:
        if sizes.get(name, 0) > bound:
            raise Violation(f"{name} of {node} holds {sizes[name]} items, above its bound of {bound}")


def leaked_containers(node: Any) -> dict[str, int]:
    """Return the containers that hold more than they should on an idle node, with their sizes."""
    bounds = dict.fromkeys(RETAINED_WHEN_IDLE, IDLE_SIZE_MAX) | dict.fromkeys(GROWS_WITH_DATA, sys.maxsize)
    bounds["CoroutineRunner._timers"] = node.store.coroutines._sweep_threshold
    logs = sum(log != RecoveredLog(log.hard_state) for log in node.store.replicas._logs_without_state.values())
    sizes = container_sizes(node) | {"logs without a replica": logs}
    return {name: count for name, count in sizes.items() if count > bounds.get(name, 0)}


def _components(node: Any) -> Iterator[Any]:
    store = node.store
    yield from (
        store,
        store.outbox,
        store.dispatcher,
        store.services,
        store.batcher,
        store.timestamps,
        store.access,
        store.page_waits,
        store.coroutines,
        store.liveness,
        store.replicas,
        store.snapshots,
        store.timers,
    )
    yield from (node.log_store, node.state_store, store.log_batcher, store.liveness.support, store.scrubber)
    for replica in store.replicas.by_group.values():
        machine = replica.machine
        yield from (replica, replica.queues, replica.raft, replica.raft.log, replica.raft.leader_state)
        yield from (machine, getattr(machine, "leader_state", None))


def _attributes(component: Any, only: frozenset[str] | None = None) -> Iterator[tuple[str, Any]]:
    """Yield the attributes that have a slot or that a method assigns. A compiled class lists its own.

    This avoids `__dict__`. Accessing it makes CPython use a slower attribute lookup for that object, which would make a
    node about a tenth slower.
    """
    for name in _attribute_names(type(component), only):  # type: ignore[arg-type]  # classes are hashable
        yield name, getattr(component, name, None)


@cache
def _attribute_names(cls: type, only: frozenset[str] | None) -> list[str]:
    slots = {name for each in cls.__mro__ for name in getattr(each, "__slots__", ())}
    slots.update(getattr(cls, "__mypyc_attrs__", ()))
    methods = [method for each in cls.__mro__ for method in vars(each).values() if isinstance(method, FunctionType)]
    instructions = chain.from_iterable(map(get_instructions, methods))
    names = slots | {instruction.argval for instruction in instructions if instruction.opname == "STORE_ATTR"}
    return sorted(name for name in names if only is None or f"{cls.__name__}.{name}" in only)


def _item_count(value: Any) -> int:
    if isinstance(value, dict) and value and isinstance(next(iter(value.values())), list):
        return sum(map(len, value.values()))
    return len(value)
