"""Checks of the queues on contended keys, from the requests that each node serves.

- Order: no transaction gets a turn while an older one waits for the same key, unless it holds the key already
  (rules Q2 and Q7).
- Progress: no request waits in vain behind a turn whose time is up (rule Q3).
- Bounds: a node keeps within its limits, and frees all queues once they are unused (rule Q5).
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

from argosy.node.base.coroutine import Coro, Send, Wait
from argosy.node.protocol.state_machine import Request
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimNode
from argosy.txn.contention import room, service
from argosy.txn.contention.lock_messages import LOCK_SECONDS
from argosy.txn.contention.messages import RANKED_KEYS_MAX, TURN_SECONDS_MAX, AwaitTurn, TurnResponse
from argosy.txn.contention.modes import TURN


class _Waiting(NamedTuple):
    message: AwaitTurn
    conn_id: int
    step: int  # the step in which the request arrived
    wait: Wait


class TurnChecker:
    """The checker of one start of a node."""

    def __init__(self, store: Any) -> None:
        self._store = store
        self._endpoint = store.hooks.services[AwaitTurn]
        self._waiting: dict[bytes, dict[int, _Waiting]] = {}  # by key and by the identity of the request
        self._last_turns: dict[bytes, tuple[AwaitTurn, float]] = {}  # with the time at which each began

    def attach(self) -> None:
        """Intercept the store's requests for turns."""
        self._store.services.handlers[AwaitTurn] = self._serve

    def _serve(self, request: Request) -> Coro[Any]:
        """Run the real handler. Its turn has begun when it reads the key, or replies without having read."""
        message: Any = request.message
        handler, result, has_read = self._endpoint(request), None, False
        waiting = self._waiting.setdefault(message.key, {})
        holders = self._endpoint.service.table.holders(message.key) if self._endpoint.service else {}
        is_holder = any(owner.priority == message.priority and not modes & TURN for owner, modes in holders.items())
        while True:
            try:
                instruction = handler.send(result)
            except StopIteration as end:
                reply = end.value
                break
            self._check_bounds()
            if type(instruction) is Send:
                has_read = True
                self._on_turn(message, is_holder)
            else:
                waiting[id(request)] = _Waiting(message, request.conn_id, self._store.steps, instruction)
            result = yield instruction
            waiting.pop(id(request), None)
        if type(reply) is TurnResponse and reply.granted and not has_read:
            self._on_turn(message, is_holder)
        elif type(reply) is TurnResponse and not reply.granted and result is False:
            self._on_timeout(message)
        return reply

    def _on_turn(self, message: AwaitTurn, is_holder: bool) -> None:
        store, previous = self._store, self._last_turns.get(message.key)
        self._last_turns[message.key] = message, store.now
        if previous is not None and previous[0].waiter_id == message.waiter_id:
            return  # The holder has renewed its turn.
        for each in () if is_holder else self._waiting[message.key].values():
            is_waiting = not each.wait.signal.is_set and not store.dispatcher.is_closed(each.conn_id)
            if is_waiting and each.step < store.steps - 1 and each.message.priority < message.priority:
                raise Violation(f"{message} got its turn before the older {each.message}")

    def _on_timeout(self, message: AwaitTurn) -> None:
        if any(each.wait.signal.is_set for each in self._waiting[message.key].values()):
            return  # A new turn is just beginning.
        if any(not each & TURN for each in self._endpoint.service.table.holders(message.key).values()):
            return  # A protected turn waits for a lock or a write.
        if any(message.key in each.keys for each in self._endpoint.service.table.writes.values()):
            return  # It also waits for a write that is on its way back.
        holder, began_at = self._last_turns[message.key]
        if self._store.now > began_at + holder.seconds:
            raise Violation(f"{message} still waits {self._store.now - began_at:.2f} s after {holder} got its turn")

    def _check_bounds(self) -> None:
        turns = self._endpoint.service
        sizes = len(turns.table.owners), sum(map(len, self._waiting.values())), len(turns.ranking.totals)
        if sizes[0] > room.OWNERS_MAX or sizes[1] > service.WAITERS_MAX or sizes[2] > RANKED_KEYS_MAX:
            raise Violation(f"a node exceeds its limits with these numbers of owners, waiters and ranked keys: {sizes}")


def check_turns_freed(nodes: Sequence[SimNode], advance: Callable[[float, Callable[[], bool]], bool]) -> None:
    """Check that no node keeps a queue, now that all transactions have ended."""
    is_freed = partial(_are_freed, nodes)
    if not is_freed() and not advance(3 * TURN_SECONDS_MAX + LOCK_SECONDS, is_freed):
        raise Violation("all transactions have ended, but a node still has a lock or a turn")


def _are_freed(nodes: Sequence[SimNode]) -> bool:
    services = [node.store.hooks.services[AwaitTurn].service for node in nodes if node.up]
    return not any(
        each.table.queues or each.table.weight or each.table.owners or each.waiting
        for each in services
        if each is not None
    )
