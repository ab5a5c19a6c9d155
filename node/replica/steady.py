"""The replication of steady groups, which takes rows of frames in place of messages, and one pass in place of timers.

A group is steady while its followers fortify its leader, and no change of members, transfer or ReadIndex round is under
way (rules Z10 to Z12 of docs/internals/lease-protocol.md). Every decision here is made by the functions of node/raft
that the general path (node/replica/ready.py) calls too. A core that has queued a message or has left the steady state
takes that path.
"""

from collections.abc import Sequence
from math import inf
from typing import Final

from argosy.node.protocol.events import GroupRecord
from argosy.node.protocol.raft_codec import APPEND, APPEND_REPLY, RaftRow
from argosy.node.raft.core import Raft
from argosy.node.raft.follower import accept_entries
from argosy.node.raft.leader import broadcast_targets, can_stream, take_append
from argosy.node.raft.lease import SupportTable, current_support_epoch
from argosy.node.raft.messages import Append
from argosy.node.raft.progress import LeaderState
from argosy.node.replica.context import StoreContext
from argosy.node.replica.replica import Replica
lazy from argosy.node.raft.leader_tick import on_pass

# The limits of the pass in one step. It goes on in the next step, so that it cannot delay the renewal of support.
PASS_GROUPS_MAX: Final = 256
PASS_BYTES_MAX: Final = 1 << 20


class SteadyGroups:
    """The steady replicas of a node.

    1. `_busy` holds every leader that is steady and not quiesced. It may hold other replicas until their next pass.
    2. `wake_at` is finite while `_busy` holds a replica. It is the time of the next pass, or of the rest of this one.
    """

    def __init__(self, store: StoreContext, support: SupportTable) -> None:
        self._store = store
        self._support = support
        self._busy: dict[Replica, None] = {}
        self._unvisited: list[Replica] = []  # The leaders that the present pass has yet to visit.
        self._next_pass_at = inf
        self.wake_at = inf

    def is_due_for_pass(self, replica: Replica) -> bool:
        """Return whether a pass will visit this leader."""
        return replica in self._busy and self.wake_at < inf

    def add_leader(self, replica: Replica) -> None:
        """Include a steady leader in the passes, until its group quiesces."""
        self._busy[replica] = None
        if self.wake_at == inf:
            store = self._store
            self.wake_at = store.settings.next_heartbeat(store.now, self._support.heartbeat_stretch)

    def receive_appends(self, node: int, rows: Sequence[RaftRow]) -> list[RaftRow]:
        """Append what a node has sent for the ends of steady logs, and return the other Appends."""
        store = self._store
        by_group, batcher, now = store.replicas.by_group, store.log_batcher, store.now
        others: list[RaftRow] = []
        appended: list[Replica] = []
        advanced: list[Replica] = []
        replies: list[RaftRow] = []
        for row in rows:
            _tag, group_id, source, target, term, prev_index, prev_term, commit, entries = row
            replica = by_group.get(group_id)
            if replica is None or replica.replica_id != target:
                others.append(row)
                continue
            raft = replica.raft
            log = raft.log
            continues_log = prev_index == log.last_index and prev_term == log.last_term and len(entries) > 0
            if not (raft.steady and raft.term == term and continues_log and raft.pending_ready is None):
                others.append(row)
                continue
            raft.now = now
            matched = accept_entries(raft, prev_index, prev_term, entries, commit)
            first_index, new_entries = log.take_unsubmitted()
            batcher.persist(
                replica, GroupRecord(group_id, (term, raft.vote, raft.commit), first_index, new_entries), ()
            )
            replies.append((APPEND_REPLY, group_id, target, source, term, matched, current_support_epoch(raft), 0, ()))
            appended.append(replica)
            if raft.commit > raft.applying or replica.indexed_configuration is not raft.configuration:
                advanced.append(replica)
        if replies:
            batcher.acknowledge_after_sync(node, appended, replies)
            store.schedule_after_input(appended, advanced)
        return others

    def advance(self, scheduled: Sequence[Replica]) -> list[Replica]:
        """Propose, send, persist and apply for the steady replicas. Returns the replicas that need a `Ready`."""
        store = self._store
        by_group = store.replicas.by_group
        others: list[Replica] = []
        applying: list[Replica] = []
        rows_by_node: dict[int, list[RaftRow]] = {}
        for replica in scheduled:
            raft, queues = replica.raft, replica.queues
            if not raft.steady or queues is None or by_group.get(replica.group_id) is not replica:
                others.append(replica)
                continue
            leader = raft.leader_state
            if leader is not None and raft.pending_ready is None:
                if queues.unproposed:
                    replica.propose_with_waiting(queues)
                if leader.needs_broadcast:
                    self.add_leader(replica)
                    self._broadcast(replica, leader, rows_by_node)
            if replica.needs_ready(queues):
                others.append(replica)
                continue
            if raft.log.submitted < raft.log.last_index:
                first_index, entries = raft.log.take_unsubmitted()
                change = GroupRecord(replica.group_id, (raft.term, raft.vote, raft.commit), first_index, entries)
                store.log_batcher.persist(replica, change, ())
            if raft.commit > raft.applying:
                applying.append(replica)
        store.send_raft_rows(rows_by_node)
        for replica in applying:
            if by_group.get(replica.group_id) is replica:  # A merge of an earlier replica can remove this one.
                self._apply(replica)
        return others

    def _broadcast(self, replica: Replica, leader: LeaderState, rows_by_node: dict[int, list[RaftRow]]) -> None:
        """Send the new entries to the followers whose logs match. Any other follower needs a message."""
        raft = replica.raft
        for progress in broadcast_targets(raft, leader):
            if not can_stream(raft, progress):
                leader.needs_broadcast = True
                continue
            target, node = progress.member
            while progress.next <= raft.log.last_index and (fields := take_append(raft, progress)) is not None:
                prev_index, prev_term, commit, entries = fields
                row = (
                    APPEND,
                    replica.group_id,
                    replica.replica_id,
                    target,
                    raft.term,
                    prev_index,
                    prev_term,
                    commit,
                    entries,
                )
                rows_by_node.setdefault(node, []).append(row)

    def _apply(self, replica: Replica) -> None:
        first_index = replica.raft.applying + 1
        entries = replica.raft.take_committed()
        if entries:
            replica.on_committed(first_index, entries)
            self._store.on_applied(replica)

    def run_pass(self) -> None:
        """Do for the busy leaders what a heartbeat timer would do (rule Z12), as far as this step's limits allow."""
        store = self._store
        if not self._unvisited:
            self._unvisited = list(self._busy)[::-1]
            self._next_pass_at = store.settings.next_heartbeat(store.now, self._support.heartbeat_stretch)
        groups_left, bytes_left = PASS_GROUPS_MAX, PASS_BYTES_MAX
        while self._unvisited and groups_left > 0 and bytes_left > 0:
            groups_left -= 1
            bytes_left -= self._visit(self._unvisited.pop())
        if not self._unvisited:
            self.wake_at = self._next_pass_at if self._busy else inf

    def _visit(self, replica: Replica) -> int:
        """Take one leader through the pass, and return the bytes of the entries that it now sends."""
        store, raft = self._store, replica.raft
        leader = raft.leader_state
        if leader is None or not raft.steady or raft.quiesced or not store.replicas.contains(replica):
            del self._busy[replica]
            return 0
        raft.now = store.now
        on_pass(raft, leader)
        if raft.pending_ready is None and not raft.quiesced:
            return 0
        store.schedule(replica)
        return _queued_bytes(raft)


def _queued_bytes(raft: Raft) -> int:
    """Return the bytes of the entries in a core's unsent Appends."""
    messages = () if raft.pending_ready is None else raft.pending_ready.messages
    return sum([len(entry.body) for _, each in messages if type(each) is Append for entry in each.entries])
