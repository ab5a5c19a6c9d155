"""Handing groups on while the own disk has no room, or before the node stops: their writes then go on elsewhere.

Owns when a leader is told to hand on, and to whom. A group stays where it is if every disk is reported full. Reports
can be late, so a group is handed on at most once in RELIEF_SECONDS. Does not own the room (node/storage/disk/space.py)
nor the transfer (node/raft/leader.py). Read next: node/storage/disk/space.py.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING

from argosy.node.base.config import (
    DISK_SPACE_POLL_SECONDS,
    DRAIN_POLL_SECONDS,
    DRAIN_TIMEOUT_SECONDS,
    LEADER_DRAIN_RETRY_SECONDS,
)
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.raft.messages import Role
from argosy.node.replica.context import PeerConnections, StoreContext
from argosy.node.storage.disk.space import DiskSpaceMonitor

if TYPE_CHECKING:
    from argosy.node.replica.replica import Replica

TRANSFERS_PER_CHECK_MAX = 100


def drain_leaders_on_full_disk(
    store: StoreContext,
    peers: PeerConnections,
    monitors: Sequence[DiskSpaceMonitor],
    refuse_held: Callable[[str], None],
) -> Coro[None]:
    """Look after the room that a node has, for as long as it lives."""
    last_attempt_at: dict[int, float] = {}
    while True:
        yield Sleep(DISK_SPACE_POLL_SECONDS)
        reason = store.replicas.write_stall_reason()
        if not reason:
            last_attempt_at.clear()
            continue
        if any(monitor.write_error for monitor in monitors):  # the journal may wait: so does who waits for it
            refuse_held(reason)
        due = (
            each
            for each in _transfer_candidates(store, peers, monitors[0].full_nodes)
            if store.now - last_attempt_at.get(each[0].group_id, float("-inf")) >= LEADER_DRAIN_RETRY_SECONDS
        )
        for replica, target in islice(due, TRANSFERS_PER_CHECK_MAX):
            last_attempt_at[replica.group_id] = store.now
            replica.transfer_leadership(target)


def drain_leaders_for_shutdown(store: StoreContext, peers: PeerConnections) -> Coro[int]:
    """Before a node stops: hand on all that others can lead, so that nobody waits for an election. How many groups."""
    deadline, transferred = store.now + DRAIN_TIMEOUT_SECONDS, set()
    while store.now < deadline and (
        candidates := list(islice(_transfer_candidates(store, peers), TRANSFERS_PER_CHECK_MAX))
    ):
        for replica, target in candidates:
            replica.transfer_leadership(target)
            transferred.add(replica.group_id)
        yield Sleep(DRAIN_POLL_SECONDS)
    return len(transferred)


def _transfer_candidates(
    store: StoreContext, peers: PeerConnections, full_nodes: Collection[int] = ()
) -> "Iterator[tuple[Replica, int]]":
    """The groups that are led here and could be led elsewhere, each with the replica that would take it."""
    for replica in list(store.replicas.by_group.values()):
        target = _pick_transfer_target(store, peers, replica, full_nodes)
        if target:
            yield replica, target


def _pick_transfer_target(
    store: StoreContext, peers: PeerConnections, replica: "Replica", full_nodes: Collection[int]
) -> int:
    """The voter that is furthest, on a linked node that is not `full`; 0 if there is none, or nothing to hand on.

    A node that has just started may not lead yet, and gives no support either (P6).
    """
    if replica.raft.role != Role.LEADER or not replica.leader_term:
        return 0
    match = {each.replica_id: each.match for each in replica.raft.status().progress}
    others = [
        each
        for each in replica.raft.configuration.voters
        if each.replica_id != replica.replica_id and each.node not in full_nodes
    ]
    connected = [each for each in others if each.node in peers.connection_by_node]
    eligible = [
        each.replica_id
        for each in connected
        if not store.settings.leases or replica.raft.support.is_supported_by(each.node, store.now)
    ]
    return max(eligible, key=lambda replica_id: match.get(replica_id, 0), default=0)
