"""Transfer of leaderships away from a node whose disk is full or stalled, or that is about to stop.

A group keeps its leader if the disks of all other voters are reported full too. Reports can be late, so a full node
tries to transfer each group at most once in LEADER_DRAIN_RETRY_SECONDS.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import islice

from argosy.node.base.config import (
    DISK_SPACE_POLL_SECONDS,
    DISK_STALL_WARNING_SECONDS,
    DRAIN_POLL_SECONDS,
    DRAIN_TIMEOUT_SECONDS,
    LEADER_DRAIN_RETRY_SECONDS,
)
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.raft.messages import Role
from argosy.node.replica.context import PeerConnections, StoreContext
from argosy.node.storage.disk.space import DiskSpaceMonitor
lazy from argosy.node.replica.replica import Replica

TRANSFERS_PER_CHECK_MAX = 100
HAND_OVER_SECONDS = 2.0  # The longest wait for the new leaders, which may be stopping too.


def drain_leaders_on_full_disk(
    store: StoreContext,
    peers: PeerConnections,
    monitors: Sequence[DiskSpaceMonitor],
    reject_batched: Callable[[str], None],
) -> Coro[None]:
    """Transfer leaderships away whenever the disk is full or stalled, for as long as the node runs."""
    last_attempt_at: dict[int, float] = {}
    while True:
        yield Sleep(DISK_SPACE_POLL_SECONDS)
        reason = store.replicas.write_stall_reason()
        if not reason and store.log_batcher.stall_seconds < DISK_STALL_WARNING_SECONDS:
            last_attempt_at.clear()
            continue
        # The log store may be blocked, and batched commands would wait just as long.
        if any(monitor.write_error for monitor in monitors):
            reject_batched(reason)
        due = (
            each
            for each in _transfer_candidates(store, peers, monitors[0].full_nodes)
            if store.now - last_attempt_at.get(each[0].group_id, float("-inf")) >= LEADER_DRAIN_RETRY_SECONDS
        )
        for replica, target in islice(due, TRANSFERS_PER_CHECK_MAX):
            last_attempt_at[replica.group_id] = store.now
            replica.transfer_leadership(target)


def drain_leaders_for_shutdown(store: StoreContext, peers: PeerConnections) -> Coro[int]:
    """Transfer all leaderships that another node can take, so that stopping this node causes no election timeout.

    The new leaders then get a moment to fetch what only this node's memory holds. Returns the number of groups for
    which a transfer was started.
    """
    deadline, transferred = store.now + DRAIN_TIMEOUT_SECONDS, set()
    while store.now < deadline and (
        candidates := list(islice(_transfer_candidates(store, peers), TRANSFERS_PER_CHECK_MAX))
    ):
        for replica, target in candidates:
            replica.transfer_leadership(target)
            transferred.add(replica.group_id)
        yield Sleep(DRAIN_POLL_SECONDS)
    deadline, is_needed = store.now + HAND_OVER_SECONDS, store.has_state_to_hand_over()
    while is_needed and store.now < deadline and peers.connection_by_node:
        is_needed = store.has_state_to_hand_over()
        yield Sleep(DRAIN_POLL_SECONDS)  # The last pause lets the last reply leave.
    return len(transferred)


def _transfer_candidates(
    store: StoreContext, peers: PeerConnections, full_nodes: Collection[int] = ()
) -> "Iterator[tuple[Replica, int]]":
    """Yield each leader on this node that has a transfer target, with the target's replica id."""
    for replica in list(store.replicas.by_group.values()):
        target = _pick_transfer_target(store, peers, replica, full_nodes)
        if target:
            yield replica, target


def _pick_transfer_target(
    store: StoreContext, peers: PeerConnections, replica: "Replica", full_nodes: Collection[int]
) -> int:
    """Return the most up-to-date voter on a connected node outside `full_nodes`, or 0 if there is none.

    Also returns 0 if the replica is not the leader. A node that has just restarted may not campaign yet. It gives no
    support during that time (rule P6), so requiring its support excludes it.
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
    eligible = [each.replica_id for each in connected if replica.raft.support.is_supported_by(each.node, store.now)]
    return max(eligible, key=lambda replica_id: match.get(replica_id, 0), default=0)
