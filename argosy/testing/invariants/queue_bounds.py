"""How much waits where in a node: every container of every part of a host, by name.

Owns the walk over a node's parts, the bounds that hold at any time, and what may be left once nothing is going on.
A container that somebody adds to a part is counted without being named here, and must be empty in quiet unless it is
in `KEPT`. Read next: argosy/testing/invariants/convergence.py.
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
IDLE_SIZE_MAX = 64  # in a container that may hold something: a cluster of a simulation has few nodes, groups and keys

NODE_BOUNDS = {
    "ObservedStore._inbox": INBOX_REQUESTS_MAX,
    "Dispatcher.batched": INBOX_REQUESTS_MAX,
    "Dispatcher.awaiting_timestamp": 0,
    "Dispatcher.deferred": DEFERRED_QUERIES_MAX,
    "Outbox._awaiting_dial": 10 * WAITING_REQUESTS_MAX,
    **dict.fromkeys(("Outbox._raft", "Outbox._replies", "Outbox._requests", "Outbox._support"), 0),
    **dict.fromkeys(("Outbox._snapshots", "Outbox._dials", "Outbox._disconnects"), 0),
    "CheckedStateStore._unsealed_rows": MEMTABLE_ROWS_MAX,
}
"""Between two steps of a node."""

REPLICA_BOUNDS = {
    "PendingRequests.parked": PARKED_REQUESTS_MAX,
    "PendingRequests.unproposed": 0,
    "PendingRequests.queued_reads": 0,
    "RangeLeaderState._recent": TS_CACHE_KEYS_MAX,
    "RangeLeaderState._older": TS_CACHE_KEYS_MAX + 1,
    "RaftLog.entries": 2 * LOG_RETAINED_ENTRIES,
}
"""The same for each group of a node."""

_BOUNDED = frozenset((*NODE_BOUNDS, *REPLICA_BOUNDS, "CoroutineRunner._timers"))

RETAINED_WHEN_IDLE = {
    **dict.fromkeys(
        (
            "ClusterCatalog.nodes",
            "PendingRequests.node_by_replica",
            "ReplicaManager.by_group",
            "ReplicaManager.tombstones",
        ),
        "what there is",
    ),
    **dict.fromkeys(
        (
            "Outbox.connection_by_node",
            "Outbox.node_by_connection",
            "Outbox._last_dial_at",
            "Outbox._lost_since",
            "SupportManager._peers",
        ),
        "links and those at their ends",
    ),
    **dict.fromkeys(("ReplicaLiveness._groups_by_nodes", "ObservedStore._changed_groups"), "groups, until they change"),
    **dict.fromkeys(
        (
            "CatalogLeaderState._pending_drops",
            "CatalogLeaderState._last_heard",
            "CatalogLeaderState._replicas_by_group",
        ),
        "what nodes reported",
    ),
    "CatalogLeaderState._latest_heartbeat": "a number for each node",
    **dict.fromkeys(
        ("CatalogLeaderState._silent_since", "ClusterCatalog.inherited_silence"), "nodes that do not report"
    ),
    **dict.fromkeys(("RangeLeaderState._recent", "RangeLeaderState._older", "RaftLog.entries"), "bounded, above"),
    "ReplicaManager._logs_without_state": "term and vote of who may still be a member, and no log (`waiting`)",
    "ReplicaManager._replay_targets": "a number for each group",
    "Scrubber._digests": "the latest ones",
    "CatalogLeaderState.replaced": "the latest ones",
    "ReplicaManager._lagging": "groups, until they cycle",
    "CoroutineRunner._sleeping": "what runs behind on every node",
    "CoroutineRunner._timers": "of the same",
    "CoroutineRunner._busy_until": "a time for each node",
    "ReplicaTimers._timeouts": "those of tokens that were woken meanwhile, for some seconds: placement never quite rests",
    "Dispatcher._closed_connections": "client links that closed shortly before the last one",
    "Outbox._dial_slow_at": "dials to nodes that have just gone",
    "Dispatcher.client_cert_connections": "links",
    "Dispatcher._services": "a table",
    **dict.fromkeys(
        ("CheckedStateStore._applied_index", "CheckedStateStore._tombstones", "CheckedLogStore._pending_compactions"),
        "a number for each group",
    ),
    **dict.fromkeys(("RealStateStore._applied_index", "RealStateStore._tombstones"), "a number for each group"),
    **dict.fromkeys(
        ("RealLogStore._pending_compactions", "RealLogStore._compaction_limits"), "a number for each group"
    ),
    **dict.fromkeys(("CheckedStateStore._rows", "RealStateStore._rows"), "the rows"),
    "RealLogStore._pending_operations": "cuts since the last record, until the next one",
    **dict.fromkeys(("CheckedLogStore._submitted_logs", "RealLogStore._submitted_logs"), "what was written"),
}
"""What may hold something in quiet, and why."""

RETAINED_WITHOUT_LEASES = ("ReplicaTimers._deadlines", "ObservedStore.processed")
"""The same without leases, where no group sleeps: each has its next beat, and any step may have had one."""

GROWS_WITH_DATA = (
    "CheckedStateStore._rows",
    "RealStateStore._rows",
    "RaftLog.entries",
    "RangeLeaderState._recent",
    "RangeLeaderState._older",
)  # with what is read and written, up to their bounds above


def container_sizes(node: Any, only: frozenset[str] | None = None) -> dict[str, int]:
    """Class.attribute -> how much it holds, in all parts together; a dict of lists counts what is in them."""
    found: dict[str, int] = {}
    for component in _components(node):
        for name, value in _attributes(component, only):
            if isinstance(value, CONTAINERS):
                key = f"{type(component).__name__}.{name}"
                found[key] = found.get(key, 0) + _item_count(value)
    return found


def check_bounds(node: Any) -> None:
    """Raise `Violation` if more waits somewhere than what the configuration states."""
    held, groups = container_sizes(node, _BOUNDED), len(node.store.replicas.by_group)
    bounds = [*NODE_BOUNDS.items(), *((name, each * groups) for name, each in REPLICA_BOUNDS.items())]
    for name, bound in [*bounds, ("CoroutineRunner._timers", node.store.coroutines._sweep_threshold)]:
        if held.get(name, 0) > bound:
            raise Violation(f"{name} of {node} holds {held[name]}, and {bound} is the most it should")


def leaked_containers(node: Any) -> dict[str, int]:
    """What holds more than it should if nothing is going on."""
    bounds = dict.fromkeys(RETAINED_WHEN_IDLE, IDLE_SIZE_MAX) | dict.fromkeys(GROWS_WITH_DATA, sys.maxsize)
    if not node.store.settings.leases:
        bounds |= dict.fromkeys(RETAINED_WITHOUT_LEASES, IDLE_SIZE_MAX)
    logs = sum(log != RecoveredLog(log.hard_state) for log in node.store.replicas._logs_without_state.values())
    held = container_sizes(node) | {"logs without a replica": logs}
    return {name: count for name, count in held.items() if count > bounds.get(name, 0)}


def _components(node: Any) -> Iterator[Any]:
    store = node.store
    yield from (
        store,
        store.outbox,
        store.dispatcher,
        store.coroutines,
        store.liveness,
        store.replicas,
        store.snapshots,
        store.timers,
    )
    yield from (node.log_store, node.state_store, store.log_batcher, store.liveness._support, store.scrubber)
    for replica in store.replicas.by_group.values():
        machine = replica.machine
        yield from (replica, replica._pending, replica.raft, replica.raft.log, replica.raft.leader_state)
        yield from (machine, getattr(machine, "leader_state", None))


def _attributes(component: Any, only: frozenset[str] | None = None) -> Iterator[tuple[str, Any]]:
    """Those that have a slot, or that a method sets; a compiled class lists its own.

    Never by `__dict__`: once somebody has asked for it, Python finds each attribute of that object the slow way, and a
    node that is looked at while it runs would need a tenth more time for all that it does.
    """
    for name in _attribute_names(type(component), only):  # type: ignore[arg-type]  # classes are hashable
        yield name, getattr(component, name, None)


@cache
def _attribute_names(cls: type, only: frozenset[str] | None) -> list[str]:
    slots = {name for each in cls.__mro__ for name in getattr(each, "__slots__", ())}
    slots.update(getattr(cls, "__mypyc_attrs__", ()))
    methods = [method for each in cls.__mro__ for method in vars(each).values() if isinstance(method, FunctionType)]
    steps = chain.from_iterable(map(get_instructions, methods))
    names = slots | {step.argval for step in steps if step.opname == "STORE_ATTR"}
    return sorted(name for name in names if only is None or f"{cls.__name__}.{name}" in only)


def _item_count(value: Any) -> int:
    if isinstance(value, dict) and value and isinstance(next(iter(value.values())), list):
        return sum(map(len, value.values()))
    return len(value)
