"""The pass, which replaces the heartbeat timers of a node's steady leaders.

A group is steady while its followers fortify its leader, and no change of members, transfer or ReadIndex round is under
way (rules Z10 and Z12 of docs/internals/replication.md#leader-leases).
"""

from math import inf
from typing import Final

from argosy.node.raft.lease import SupportTable
from argosy.node.replica.context import StoreContext
from argosy.node.replica.replica import Replica
lazy from argosy.node.raft.leader_tick import on_pass

# The limits of the pass in one step. It goes on in the next step, so that it cannot delay the renewal of support.
PASS_GROUPS_MAX: Final = 256
PASS_BYTES_MAX: Final = 1 << 20


class SteadyGroups:
    """The steady leaders of a node.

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
        if leader is None or not raft.steady or raft.quiesced or replica.is_removed:
            del self._busy[replica]
            replica.busy_term = 0
            return 0
        raft.now = store.now
        on_pass(raft, leader)
        if raft.has_output() or raft.quiesced:
            store.schedule(replica)
        return sum([len(entry.body) for row in raft.rows for entry in row[8]])
