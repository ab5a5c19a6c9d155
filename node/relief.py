"""Handing groups on while the own disk has no room, or before the node stops: their writes then go on elsewhere.

Owns when a leader is told to hand on, and to whom. A group stays where it is if every disk is reported full. Reports
can be late, so a group is handed on at most once in RELIEF_SECONDS. Does not own the room (node/space.py)
nor the transfer (node/raft/orders.py). Read next: node/space.py.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING

from node.config import RELIEF_SECONDS, RETIRE_LOOK_SECONDS, RETIRE_SECONDS, SPACE_LOOK_SECONDS
from node.context import PeerLinks, StoreContext
from node.flow import Flow, Sleep
from node.raft.messages import Role
from node.space import Space

if TYPE_CHECKING:
    from node.group import Group

GROUPS_PER_LOOK_MAX = 100


def relieve(
    host: StoreContext, peers: PeerLinks, spaces: Sequence[Space], refuse_held: Callable[[str], None]
) -> Flow[None]:
    """Look after the room that a node has, for as long as it lives."""
    tried: dict[int, float] = {}
    while True:
        yield Sleep(SPACE_LOOK_SECONDS)
        why = host.replicas.short()
        if not why:
            tried.clear()
            continue
        if any(space.refused for space in spaces):  # the journal may wait: so does who waits for it
            refuse_held(why)
        due = (
            each
            for each in _successors(host, peers, spaces[0].full_nodes)
            if host.now - tried.get(each[0].number, float("-inf")) >= RELIEF_SECONDS
        )
        for group, target in islice(due, GROUPS_PER_LOOK_MAX):
            tried[group.number] = host.now
            group.hand_on(target)


def retire(host: StoreContext, peers: PeerLinks) -> Flow[int]:
    """Before a node stops: hand on all that others can lead, so that nobody waits for an election. How many groups."""
    until, told = host.now + RETIRE_SECONDS, set()
    while host.now < until and (led := list(islice(_successors(host, peers), GROUPS_PER_LOOK_MAX))):
        for group, target in led:
            group.hand_on(target)
            told.add(group.number)
        yield Sleep(RETIRE_LOOK_SECONDS)
    return len(told)


def _successors(host: StoreContext, peers: PeerLinks, full: Collection[int] = ()) -> "Iterator[tuple[Group, int]]":
    """The groups that are led here and could be led elsewhere, each with the replica that would take it."""
    for group in list(host.replicas.groups.values()):
        target = _successor(host, peers, group, full)
        if target:
            yield group, target


def _successor(host: StoreContext, peers: PeerLinks, group: "Group", full: Collection[int]) -> int:
    """The voter that is furthest, on a linked node that is not `full`; 0 if there is none, or nothing to hand on.

    A node that has just started may not lead yet, and gives no support either (P6).
    """
    if group.raft.role != Role.LEADER or not group.leading:
        return 0
    match = {each.replica: each.match for each in group.raft.status().progress}
    others = [
        each for each in group.raft.configuration.voters if each.replica != group.replica and each.node not in full
    ]
    linked = [each for each in others if each.node in peers.link_of]
    able = [each.replica for each in linked if not host.settings.leases or group.raft.support.runs(each.node, host.now)]
    return max(able, key=lambda replica: match.get(replica, 0), default=0)
