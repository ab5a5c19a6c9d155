"""The connection between a node's lock table and one range that the node leads (rules N3, N5, Q3 and Q4)."""

from collections.abc import Callable, Sequence
from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro, Signal
from argosy.node.base.coroutine import Wait as WaitForSignal
from argosy.node.protocol.state_machine import Answer, Wait
from argosy.ranges.state.observer import KeyWrite, WriteGate
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.protocol.replies import locked_by_lock

BRIEF_DELAY_SECONDS: Final = 0.25  # of a commit, by a protected turn or by a lock that is not firm
FIRM: Final = inf  # the delay by a firm lock, which lasts until the lock is released
FEW_WRITES: Final = 16  # A command with more writes, which are sorted, first looks for owners of locks among them.


class RangeGate(WriteGate):
    """The gate of a range for one term and one range version.

    `taken_over` is None until the node asks the others for their locks in the range, and is set once it has them.
    """

    def __init__(self, table: LockTable, machine: RangeStateMachine, now: Callable[[], float]) -> None:
        self.machine = machine
        self.taken_over: Signal | None = None
        self._table = table
        self._now = now
        self._held_back_until = 0.0  # Writes wait for `taken_over` only briefly, because a node may have failed.
        self._leader_state = machine.active_leader_state
        self.range_version = machine.range_version
        self._leader_state.write_gate = self

    @property
    def is_current(self) -> bool:
        """Whether the node still leads the range, in the same term and range version."""
        return self.machine.leader_state is self._leader_state and self.machine.range_version == self.range_version

    def start_take_over(self) -> Signal:
        """Hold writes back until the returned signal is set."""
        assert self.taken_over is None, "a gate takes over the locks only once"
        self.taken_over = Signal()
        self._held_back_until = self._now() + BRIEF_DELAY_SECONDS
        return self.taken_over

    def delay(
        self, writes: Sequence[KeyWrite], priority: int, arrived_at: float, patience: float
    ) -> Wait | Answer | None:
        """Return how the writes must wait, or their refusal once they have waited for a firm lock for too long."""
        if self.taken_over is not None and not self.taken_over.is_set and self._now() < self._held_back_until:
            return Wait(("locks", self.range_version), _wait_for(self.taken_over), self._held_back_until - self._now())
        if not self._table.weight:
            return None
        is_large = len(writes) > len(self._table.owners) + FEW_WRITES
        if is_large and not self._table.has_other_owner(writes[0][0], writes[-1][0], priority):
            return None
        for write in self._table.contested(writes, priority):
            waited = self._now() - arrived_at
            owner = self._table.write_blocker(write[0], write[1] is None, priority, waited)
            if owner is not None:
                remaining = (patience if owner.write_delay == FIRM else owner.write_delay) - waited
                if remaining <= 0:
                    return Answer(locked_by_lock(write[0]))
                return Wait(("lock", owner.id), _wait_for(owner.next_release()), remaining)
        return None

    def on_written(self, writes: Sequence[KeyWrite], priority: int) -> None:
        """End the transaction's turns on the keys that it has written."""
        if self._table.queues:
            self._table.end_turns(writes, priority, self._now())

    def has_all_locks(self) -> bool:
        """Return whether this node has taken over the locks that earlier leaders had in the range (rule N5)."""
        return self.taken_over is not None and self.taken_over.is_set and self.is_current

    def on_committing(self, owner_id: bytes) -> None:
        """Note that a transaction's client may learn of its commit before this node does (rule X7)."""
        if (owner := self._table.owners.get(owner_id)) is not None:
            owner.is_committing = True

    def release_locks(self, owner_id: bytes) -> None:
        """End the locks of a transaction that has committed (rule N13)."""
        if (owner := self._table.owners.get(owner_id)) is not None:
            self._table.remove(owner, self._now())


def _wait_for(signal: Signal) -> Coro[None]:
    yield from WaitForSignal(signal)
