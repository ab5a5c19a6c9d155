"""The connection between a node's lock table and one range that the node leads (rules N3, N5, Q3, Q4 and Q7)."""

from collections.abc import Callable, Sequence
from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro, Signal
from argosy.node.base.coroutine import Wait as WaitForSignal
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.state.observer import KeyWrite, WriteGate
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.contention import room
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.contention.modes import DELETE, PUT
from argosy.txn.contention.records import Waiter
from argosy.txn.protocol.config import LOCKED_WRITE_SECONDS
from argosy.txn.protocol.replies import locked_by_lock

BRIEF_DELAY_SECONDS: Final = 0.25  # of a commit, by a lock that is not firm
FIRM: Final = inf  # the delay by a firm lock or a protected turn, which lasts until that ends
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
        self, writes: Sequence[KeyWrite], priority: int, request: Request, patience: float, rank: int = 0
    ) -> Wait | Answer | None:
        """Return how the writes must wait, or their refusal after `patience` seconds. They queue by their `rank`."""
        table = self._table
        if self.taken_over is not None and not self.taken_over.is_set and self._now() < self._held_back_until:
            return Wait(("locks", self.range_version), _wait_for(self.taken_over), self._held_back_until - self._now())
        if not table.weight:
            return None
        is_large = len(writes) > len(table.owners) + FEW_WRITES
        if is_large and not table.has_other_owner(writes[0][0], writes[-1][0], priority):
            return None
        for write in table.contested(writes, priority):
            waited = self._now() - request.arrived_at
            blocker = table.write_blocker(write[0], write[1] is None, priority, waited)
            if blocker is not None:
                remaining = (patience if blocker.write_delay == FIRM else blocker.write_delay) - waited
                if remaining <= 0:
                    return Answer(locked_by_lock(write[0]))
                if rank and blocker in table.holders(write[0]) and len(table.owners) < room.OWNERS_MAX:
                    return self._join_queue(request, write, priority, rank, remaining)
                return Wait(("lock", blocker.id), _wait_for(blocker.next_release()), remaining)
        return None

    def _join_queue(self, request: Request, write: KeyWrite, priority: int, rank: int, seconds: float) -> Wait:
        """Let a write wait in the queue of a key, which then stays free for it until `leave_queues` (rule Q7)."""
        request.progress = request.progress or self._table.new_owner_id()
        owner = self._table.owner(request.progress, priority)
        waiter = Waiter(owner, write[0], DELETE if write[1] is None else PUT, rank, LOCKED_WRITE_SECONDS)
        self._table.enqueue(waiter)
        self._table.end_protection(priority, self._now())
        return Wait(("lock", owner.id), self._wait_in_queue(waiter, seconds), seconds)

    def _wait_in_queue(self, waiter: Waiter, seconds: float) -> Coro[None]:
        yield from WaitForSignal(waiter.signal, seconds)
        self._table.withdraw(waiter)
        if not self.is_current:  # The write will be redirected.
            self.release_locks(waiter.owner.id)

    def leave_queues(self, request: Request) -> None:
        """Pass on the keys that a write has waited for."""
        self.release_locks(request.progress)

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
