"""The queue of one contended key: the transaction whose turn it is, and those that wait (rules Q2 to Q4)."""

from collections.abc import Callable
from typing import Any, Final

from sortedcontainers import SortedDict

from argosy.node.base.coroutine import Coro, Signal
from argosy.node.base.coroutine import Wait as WaitForSignal
from argosy.node.protocol.state_machine import Wait
from argosy.ranges.state.observer import WriteGate
from argosy.txn.contention.messages import AwaitTurn

PROTECTION_SECONDS: Final = 0.25  # The longest delay of another commit. It is well below the timeout of a request.

Rank = tuple[int, bytes]  # a waiter's priority and id; the lowest is the oldest


class Waiter:
    """One `AwaitTurn` request. `signal` is set when it gets the turn or is removed from the queue."""

    def __init__(self, message: AwaitTurn, conn_id: int) -> None:
        self.rank: Rank = (message.priority, message.waiter_id)
        self.seconds, self.protect = float(message.seconds), message.protect
        self.conn_id = conn_id
        self.signal = Signal()
        self.granted = False


class KeyQueue(WriteGate):
    """The holder of a key's turn, and the waiters by rank. There are waiters only while there is a holder.

    `is_closed` tells whether a client's connection has closed.
    """

    def __init__(self, key: bytes, now: Callable[[], float], is_closed: Callable[[int], bool]) -> None:
        self.key = key
        self.holder: Waiter | None = None
        self.waiters: Any = SortedDict()
        self._now, self._is_closed = now, is_closed
        self._expires_at = 0.0
        self._turn_ended = Signal()

    def join(self, waiter: Waiter) -> None:
        """Add a waiter in place of an earlier request of the same transaction. The holder's turn is renewed."""
        if self.holder is None or self.holder.rank == waiter.rank:
            self._grant(waiter)
        else:
            self._remove(waiter.rank)
            self.waiters[waiter.rank] = waiter

    def withdraw(self, waiter: Waiter) -> None:
        """Remove a request that has waited for as long as a request may."""
        if self.waiters.get(waiter.rank) is waiter:
            self._remove(waiter.rank)

    def leave(self, rank: Rank) -> None:
        """End a transaction's turn, or its wait."""
        if self.holder is not None and self.holder.rank == rank:
            self._next_turn()
        else:
            self._remove(rank)

    def expire(self) -> None:
        """End the turn if its time is up or its client is gone."""
        if self.holder is not None and (self._now() >= self._expires_at or self._is_closed(self.holder.conn_id)):
            self._next_turn()

    def dissolve(self) -> None:
        """Wake all waiters without giving them a turn."""
        for rank in list(self.waiters):
            self._remove(rank)
        self._next_turn()

    def delay_write(self, priority: int, waited_seconds: float) -> Wait | None:
        """Return the wait of a commit that would overtake a protected holder (rule Q4)."""
        holder, remaining = self.holder, PROTECTION_SECONDS - waited_seconds
        if holder is None or not holder.protect or holder.rank[0] == priority or remaining <= 0:
            return None
        return Wait(("turn", self.key, holder.rank), _wait_for(self._turn_ended), remaining)

    def on_written(self, priority: int) -> None:
        """End the turn if its holder has written the key."""
        if self.holder is not None and self.holder.rank[0] == priority:
            self._next_turn()

    def _remove(self, rank: Rank) -> None:
        waiter = self.waiters.pop(rank, None)
        if waiter is not None:
            waiter.signal.set()

    def _next_turn(self) -> None:
        self._turn_ended.set()
        self.holder, self._turn_ended = None, Signal()
        while self.waiters:
            _, waiter = self.waiters.popitem(0)
            if not self._is_closed(waiter.conn_id):
                self._grant(waiter)
                return
            waiter.signal.set()

    def _grant(self, waiter: Waiter) -> None:
        self.holder, self._expires_at = waiter, self._now() + waiter.seconds
        waiter.granted = True
        waiter.signal.set()


def _wait_for(signal: Signal) -> Coro[None]:
    yield from WaitForSignal(signal)
