"""The connection between a node's lock table and one range that the node leads (rules N3, N5, Q3, Q4 and Q7)."""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Signal
from argosy.node.base.coroutine import Wait as WaitForSignal
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.state.observer import KeyWrite, WriteGate
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.contention import room
from argosy.txn.contention.lock_table import LockTable, write_owner_id
from argosy.txn.contention.modes import DELETE, NO_MODES, PROTECTION, PUT
from argosy.txn.contention.ranks import is_newcomer, newcomer_rank
from argosy.txn.contention.records import Owner, Waiter, WaitingWrite
from argosy.txn.protocol.replies import locked_by_lock
lazy from argosy.txn.requests.large import LargePrewrite

BRIEF_DELAY_SECONDS: Final = 0.25  # the longest wait for something that is about to end, such as a handover
PLACE_SECONDS: Final = 0.5  # A write that was refused keeps its place for this long, until it is sent again.
FEW_WRITES: Final = 16  # A command with more writes, which are sorted, first looks for owners of locks among them.


class _Queued(NamedTuple):
    """The `Request.progress` of a write that has an owner in the lock table, with the keys of this request."""

    owner: Owner
    keys: set[bytes]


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
        self,
        writes: Sequence[KeyWrite],
        priority: int,
        request: Request,
        patience: float,
        created_ts: int | None = None,
    ) -> Wait | Answer | None:
        """Return how the writes must wait, or their refusal after `patience` seconds.

        A transaction queues by its priority. A write outside one has a `created_ts`, and queues by its arrival.
        Without `patience`, neither queues.
        """
        table = self._table
        if self.taken_over is not None and not self.taken_over.is_set and self._now() < self._held_back_until:
            return Wait(("locks", self.range_version), _wait_for(self.taken_over), self._held_back_until - self._now())
        if not table.weight and not table.writes:
            return None
        rank = 0 if not patience else priority if created_ts is None else newcomer_rank(created_ts)
        if rank and table.writes and (owner := table.owners.get(_owner_id(request, rank))) is not None:
            self._resume(owner, writes, request)
        is_large = len(writes) > len(table.owners) + FEW_WRITES
        if is_large and not table.has_other_owner(writes[0][0], writes[-1][0], priority):
            return None
        for write in table.contested(writes, priority):
            blocker = table.write_blocker(write[0], write[1] is None, priority)
            if blocker is not None:
                remaining = patience - (self._now() - request.arrived_at)
                if rank and blocker in table.holders(write[0]) and len(table.owners) < room.OWNERS_MAX:
                    self._resume(table.owner(_owner_id(request, rank), priority), writes, request)
                    turn = blocker if blocker.held.get(write[0], NO_MODES) & PROTECTION else None
                    return self._wait_in_queue(request, write, turn, rank, remaining)
                if remaining <= 0:
                    return Answer(locked_by_lock(write[0]))
                return Wait(("lock", blocker.id), _wait_for(blocker.next_release()), remaining)
        return None

    def _resume(self, owner: Owner, writes: Sequence[KeyWrite], request: Request) -> None:
        """Tie a request to the owner that all requests of its write share."""
        if request.progress is None or request.progress.owner is not owner:
            request.progress = _Queued(owner, {write[0] for write in writes})
        owner.expires_at = max(owner.expires_at, self._now() + PLACE_SECONDS)
        waiting = self._table.writes.setdefault(owner, WaitingWrite())
        waiting.is_absent = False
        if waiting.txn_id:
            waiting.txn_id = _txn_id(request) or waiting.txn_id
            waiting.keys |= request.progress.keys

    def _wait_in_queue(
        self, request: Request, write: KeyWrite, turn: Owner | None, rank: int, seconds: float
    ) -> Wait | Answer:
        """Let a write wait for a lock or a protected `turn`. The key then stays free for it until `leave_queues`."""
        table, key, now = self._table, write[0], self._now()
        owner, keys = request.progress
        waiting = table.writes[owner]
        if turn is None:  # A lock can last long, so the write's other keys stay open to turns.
            table.forget_keys(owner, waiting.keys - {key}, now)
            waiting.keys.add(key)
        else:
            waiting.keys |= keys
            waiting.is_due = True
        if seconds <= 0:
            return self._refuse(request, write, turn)
        owner.expires_at = max(owner.expires_at, now + seconds + PLACE_SECONDS)
        for other in [each for each in owner.waiters if each.key != key and each.key in keys]:
            table.withdraw(other)
        waiter = next((each for each in owner.waiters if each.key == key), None)
        if waiter is None:
            waiter = Waiter(owner, key, DELETE if write[1] is None else PUT, rank, 0.0)
            table.enqueue(waiter)
        table.end_protection(owner.priority, now)
        return Wait(("lock", owner.id, waiter.arrival), self._await_grant(waiter), seconds)

    def _await_grant(self, waiter: Waiter) -> Coro[None]:
        yield from WaitForSignal(waiter.signal)
        if not self.is_current:  # The write will be redirected.
            self._table.release(waiter.owner, list(waiter.owner.held), NO_MODES, self._now())

    def _refuse(self, request: Request, write: KeyWrite, turn: Owner | None) -> Answer:
        """End the wait of one request. The write keeps its place if its sender will repeat it (rules N3 and Q4)."""
        owner = request.progress.owner
        # The turn's holder is about to outdate a read of the key, so only a prewrite without that read is repeated.
        turn_priority = turn.priority if turn is not None and len(write) == 3 and not write[2] else 0
        if len(write) == 2 or (turn_priority and isinstance(request.message, LargePrewrite)):  # It is sent again.
            request.progress, self._table.writes[owner].is_absent = None, True
            self._table.release(owner, list(owner.held), NO_MODES, self._now())
        else:
            self._table.writes[owner].txn_id = _txn_id(request) if turn_priority else b""
        return Answer(locked_by_lock(write[0], turn_priority))

    def leave_queues(self, request: Request) -> None:
        """Pass on the keys that a write has waited for."""
        table, now = self._table, self._now()
        owner, keys = request.progress
        if (waiting := table.writes.get(owner)) is None:
            return
        if not waiting.txn_id:
            table.forget_keys(owner, keys, now)
        joined = [*owner.held, *[each.key for each in owner.waiters]]
        table.release(owner, [key for key in joined if key in keys], NO_MODES, now)
        if not (waiting.txn_id or owner.waiters or owner.held):  # It may have prewrites in other ranges of this node.
            table.remove(owner, now)

    def on_resolved(self, txn_ids: bytes, key_commit_ts: Sequence[int]) -> None:
        """End the waiting writes whose transactions have committed."""
        if not self._table.writes:
            return
        starts = range(0, len(txn_ids), TXN_ID_BYTES)
        committed = {
            txn_ids[start : start + TXN_ID_BYTES] for start, ts in zip(starts, key_commit_ts, strict=True) if ts
        }
        for owner in [owner for owner, waiting in self._table.writes.items() if waiting.txn_id in committed]:
            self._table.remove(owner, self._now())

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


def _txn_id(request: Request) -> bytes:
    return getattr(request.message, "txn_id", b"")


def _owner_id(request: Request, rank: int) -> bytes:
    """Return the id of a write's owner. A transaction keeps its priority, and an autocommit write its id."""
    return write_owner_id((is_newcomer(rank) and _txn_id(request)) or rank)


def _wait_for(signal: Signal) -> Coro[None]:
    yield from WaitForSignal(signal)
