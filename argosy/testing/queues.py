"""How much waits where in a node: every container of every part of a host, by name.

Owns the walk over a node's parts, the bounds that hold at any time, and what may be left once nothing is going on.
A container that somebody adds to a part is counted without being named here, and must be empty in quiet unless it is
in `KEPT`. Read next: argosy/testing/aftermath.py.
"""

import sys
from collections import deque
from collections.abc import Iterator
from dis import get_instructions
from functools import cache
from itertools import chain
from types import FunctionType
from typing import Any

from argosy.testing.linear import Violation
from node.config import INBOX_REQUESTS_MAX, LOG_KEPT_ENTRIES, OVERLAY_ROWS_MAX, PARKED_REQUESTS_MAX, POSTPONED_MAX
from node.outbox import WAITING_REQUESTS_MAX
from node.ports import Recovered
from ranges.config import FLOOR_KEYS_MAX

CONTAINERS = (list, dict, deque, set)
QUIET_MAX = 64  # in a container that may hold something: a cluster of a simulation has few nodes, groups and keys

NODE_BOUNDS = {
    "WatchedHost._inbox": INBOX_REQUESTS_MAX,
    "Intake.held": INBOX_REQUESTS_MAX,
    "Intake.ticking": 0,
    "Intake.postponed": POSTPONED_MAX,
    "Outbox._waiting": 10 * WAITING_REQUESTS_MAX,
    **dict.fromkeys(("Outbox._raft", "Outbox._replies", "Outbox._requests", "Outbox._support"), 0),
    **dict.fromkeys(("Outbox._snapshots", "Outbox._dials", "Outbox._hangups"), 0),
    "WatchedState._open": OVERLAY_ROWS_MAX,
}
"""Between two steps of a node."""

GROUP_BOUNDS = {
    "Desk.parked": PARKED_REQUESTS_MAX,
    "Desk.proposals": 0,
    "Desk.reading": 0,
    "LeaderMemory._recent": FLOOR_KEYS_MAX,
    "LeaderMemory._older": FLOOR_KEYS_MAX + 1,
    "Log.entries": 2 * LOG_KEPT_ENTRIES,
}
"""The same for each group of a node."""

_BOUNDED = frozenset((*NODE_BOUNDS, *GROUP_BOUNDS, "Flows._timers"))

KEPT = {
    **dict.fromkeys(("Catalog.nodes", "Desk.nodes", "Replicas.groups", "Replicas.gone"), "what there is"),
    **dict.fromkeys(
        ("Outbox.link_of", "Outbox.node_of", "Outbox._dialled", "Outbox._lost", "Support._partners"),
        "links and those at their ends",
    ),
    **dict.fromkeys(("Liveness._placed", "WatchedHost._stirred"), "groups, until they change"),
    **dict.fromkeys(("LeaderMemory._drops", "LeaderMemory._heard", "LeaderMemory._holders"), "what nodes reported"),
    "LeaderMemory._latest": "a number for each node",
    **dict.fromkeys(("LeaderMemory._silent", "Catalog.silent"), "nodes that do not report"),
    **dict.fromkeys(("LeaderMemory._recent", "LeaderMemory._older", "Log.entries"), "bounded, above"),
    "Replicas._unmarked": "term and vote of who may still be a member, and no log (`waiting`)",
    "Replicas._replayed": "a number for each group",
    "Scrubber._digests": "the latest ones",
    "LeaderMemory.replaced": "the latest ones",
    "Replicas._lagging": "groups, until they cycle",
    "Flows._sleeping": "what runs behind on every node",
    "Flows._timers": "of the same",
    "Flows._busy": "a time for each node",
    "Timers._alarms": "those of tokens that were woken meanwhile, for some seconds: placement never quite rests",
    "Intake._closed": "client links that closed shortly before the last one",
    "Outbox._slow_at": "dials to nodes that have just gone",
    "Intake.client_certificates": "links",
    "Intake._services": "a table",
    **dict.fromkeys(("WatchedState._at", "WatchedState._gone", "WatchedJournal._cuts"), "a number for each group"),
    **dict.fromkeys(("RealState._at", "RealState._gone"), "a number for each group"),
    **dict.fromkeys(("RealJournal._cuts", "RealJournal._cut_to"), "a number for each group"),
    **dict.fromkeys(("WatchedState._rows", "RealState._rows"), "the rows"),
    "RealJournal._asked": "cuts since the last record, until the next one",
    **dict.fromkeys(("WatchedJournal._written", "RealJournal._written"), "what was written"),
}
"""What may hold something in quiet, and why."""

AWAKE = ("Timers._deadlines", "WatchedHost.cycled")
"""The same without leases, where no group sleeps: each has its next beat, and any step may have had one."""

GROWS = (
    "WatchedState._rows",
    "RealState._rows",
    "Log.entries",
    "LeaderMemory._recent",
    "LeaderMemory._older",
)  # with what is read and written, up to their bounds above


def sizes(node: Any, among: frozenset[str] | None = None) -> dict[str, int]:
    """Class.attribute -> how much it holds, in all parts together; a dict of lists counts what is in them."""
    found: dict[str, int] = {}
    for part in _parts(node):
        for name, value in _attributes(part, among):
            if isinstance(value, CONTAINERS):
                key = f"{type(part).__name__}.{name}"
                found[key] = found.get(key, 0) + _count(value)
    return found


def check_bounds(node: Any) -> None:
    """Raise `Violation` if more waits somewhere than what the configuration states."""
    held, groups = sizes(node, _BOUNDED), len(node.host.replicas.groups)
    bounds = [*NODE_BOUNDS.items(), *((name, each * groups) for name, each in GROUP_BOUNDS.items())]
    for name, bound in [*bounds, ("Flows._timers", node.host.flows._timers_max)]:
        if held.get(name, 0) > bound:
            raise Violation(f"{name} of {node} holds {held[name]}, and {bound} is the most it should")


def waiting(node: Any) -> dict[str, int]:
    """What holds more than it should if nothing is going on."""
    bounds = dict.fromkeys(KEPT, QUIET_MAX) | dict.fromkeys(GROWS, sys.maxsize)
    if not node.host.settings.leases:
        bounds |= dict.fromkeys(AWAKE, QUIET_MAX)
    logs = sum(log != Recovered(log.hard) for log in node.host.replicas._unmarked.values())
    held = sizes(node) | {"logs without a replica": logs}
    return {name: count for name, count in held.items() if count > bounds.get(name, 0)}


def _parts(node: Any) -> Iterator[Any]:
    host = node.host
    yield from (host, host.outbox, host.intake, host.flows, host.liveness, host.replicas, host.snapshots, host.timers)
    yield from (node.journal, node.state, host.records, host.liveness._support, host.scrubber)
    for group in host.replicas.groups.values():
        machine = group.machine
        yield from (group, group._desk, group.raft, group.raft.log, group.raft.leadership)
        yield from (machine, getattr(machine, "memory", None))


def _attributes(part: Any, among: frozenset[str] | None = None) -> Iterator[tuple[str, Any]]:
    """Those that have a slot, or that a method sets; a compiled class lists its own.

    Never by `__dict__`: once somebody has asked for it, Python finds each attribute of that object the slow way, and a
    node that is looked at while it runs would need a tenth more time for all that it does.
    """
    for name in _names(type(part), among):  # type: ignore[arg-type]  # classes are hashable
        yield name, getattr(part, name, None)


@cache
def _names(kind: type, among: frozenset[str] | None) -> list[str]:
    slots = {name for each in kind.__mro__ for name in getattr(each, "__slots__", ())}
    slots.update(getattr(kind, "__mypyc_attrs__", ()))
    methods = [method for each in kind.__mro__ for method in vars(each).values() if isinstance(method, FunctionType)]
    steps = chain.from_iterable(map(get_instructions, methods))
    names = slots | {step.argval for step in steps if step.opname == "STORE_ATTR"}
    return sorted(name for name in names if among is None or f"{kind.__name__}.{name}" in among)


def _count(value: Any) -> int:
    if isinstance(value, dict) and value and isinstance(next(iter(value.values())), list):
        return sum(map(len, value.values()))
    return len(value)
