"""Checks of what the queue on a key promises, from the requests that each node serves.

- A lock has seen its key's newest version, and no other transaction writes the key while it is held (rules N2 and N3).
  A holder can thus abort only for a lost lock or for what it has read without one.
- Locks that wait for the first time keep the order of their arrival, and so do autocommit writes (rule Q7).
- A write that a protected turn has held up waits for no later one, unless a lock comes between (rule Q4).

Each check covers one term and range version of one leader, and a waiter only while it keeps asking. It therefore holds
during faults too.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import count
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.observer import KeyWrite
from argosy.ranges.state.version_rows import VERSION_TXN_ID
from argosy.testing.checkers.history import Violation
from argosy.txn.contention.lock_messages import NO_ROOM, SKIPPED, KeysLocked, LockAndRead, LockKeys
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.contention.messages import AwaitTurn
from argosy.txn.contention.modes import KEY_MODES, PROTECTION, SHARE
from argosy.txn.contention.range_gate import PLACE_SECONDS, RangeGate
from argosy.txn.contention.ranks import is_newcomer
from argosy.txn.contention.records import Waiter
from argosy.txn.protocol.replies import is_turn
from argosy.txn.requests.large import LargePrewrite

RETURN_SECONDS = PLACE_SECONDS / 2  # A write that comes back later than this may have lost its place.


@dataclass
class _Lock:
    request: Request  # the latest one that has asked for the key
    read_ts: int = 0  # of its reply


@dataclass
class _Write:
    number: int  # in the order of arrival
    expected_until: float = 0.0
    turns: frozenset[int] = frozenset()  # the priorities of the protected turns that first held it up
    waiter: Waiter | None = None  # only of an autocommit write


class _Range:
    """The checker of one gate."""

    def __init__(self, gate: RangeGate, table: LockTable, now: Callable[[], float]) -> None:
        self._gate, self._table, self._now = gate, table, now
        self._numbers = count()
        self._locks: dict[tuple[bytes, bytes], _Lock] = {}  # by owner and key
        self._lock_waits: dict[Waiter, int] = {}  # the number of each waiter for a first key, in the order of arrival
        self._write_waits: dict[Waiter, int] = {}  # the same for autocommit writes
        self._writes: dict[tuple[object, bytes, bytes], _Write] = {}  # by writer, first key and last key
        self._admitted: set[bytes] = set()  # the ids of the transactions that obey locks, and for which locks wait
        gate.delay = partial(self._delay, gate.delay)  # type: ignore[method-assign]

    # -- Locks -------------------------------------------------------------------------------------------------------

    def on_lock_request(self, request: Request, message: LockKeys) -> None:
        """Forget what the owner has seen of the keys, because it may have lost them."""
        self._locks.update({(message.owner_id, key): _Lock(request) for key in message.keys})

    def on_lock_wait(self, waiter: Waiter, earlier: Sequence[Waiter], is_first: bool) -> None:
        """Check the place of a waiter. `earlier` are those that its owner had when the request arrived."""
        numbers = [self._lock_waits.pop(each, None) for each in earlier if each.key == waiter.key]
        number = numbers[0] if numbers else next(self._numbers) if is_first else None
        self._lock_waits = {each: number for each, number in self._lock_waits.items() if not each.signal.is_set}
        if number is not None:
            self._lock_waits[waiter] = number
            self._check_order(waiter, self._lock_waits)

    def on_locked(self, request: Request, message: LockKeys, reply: KeysLocked) -> None:
        """Note what the holder has seen, and check that it is the newest."""
        for key, state in zip(message.keys, reply.states, strict=False):
            lock = self._locks.get((message.owner_id, key))
            if lock is not None and lock.request is request and not state & (SKIPPED | NO_ROOM):
                lock.read_ts = reply.read_ts if message.modes & SHARE else 0
                self._check_holders(key, b"", None)

    def _check_holders(self, key: bytes, txn_id: bytes, priority: int | None) -> None:
        """Check that no transaction but `txn_id` has written a key under a lock, and that the lock is the writer's."""
        for owner, modes in self._table.holders(key).items():
            lock = self._locks.get((owner.id, key))
            if lock is None or not lock.read_ts or not modes & SHARE:
                continue
            if priority not in (None, owner.priority):
                raise Violation(f"a write of {key!r} with the priority {priority} has passed the lock of {owner.id!r}")
            for ts, row in self._gate.machine.mvcc.history(encode_key(key), TIMESTAMP_MAX, lock.read_ts, cut=True):
                if row[VERSION_TXN_ID] != txn_id and row[VERSION_TXN_ID] in self._admitted:
                    raise Violation(f"{key!r} has changed at {ts}, under a lock that has read it at {lock.read_ts}")

    def _check_order(self, waiter: Waiter, numbers: dict[Waiter, int]) -> None:
        queue = self._table.queues[waiter.key].waiters
        found = [numbers[each] for each in queue if each in numbers and not each.is_holder]
        if found != sorted(found):
            raise Violation(f"the waiters for {waiter.key!r} stand in the order {found}, not in that of their arrival")

    # -- Writes ------------------------------------------------------------------------------------------------------

    def _delay(
        self,
        delay: Callable[..., Wait | Answer | None],
        writes: Sequence[KeyWrite],
        priority: int,
        request: Request,
        patience: float,
        created_ts: int | None = None,
    ) -> Wait | Answer | None:
        outcome = delay(writes, priority, request, patience, created_ts)
        if not patience:  # The request only asks whether the keys are free.
            return outcome
        txn_id = getattr(getattr(request.message, "commit", request.message), "txn_id", b"")
        name = priority if created_ts is None else txn_id or request.ts, writes[0][0], writes[-1][0]
        write = self._writes.pop(name, None)
        if outcome is None:
            for key, *_ in writes if self._locks else ():
                self._check_holders(key, txn_id, priority)
            if txn_id and not isinstance(request.message, LargePrewrite):
                self._admitted.add(txn_id)
            return None
        if write is None or self._now() > write.expected_until:
            write = _Write(next(self._numbers))
        write.expected_until = max(request.arrived_at + patience, self._now()) + RETURN_SECONDS
        self._check_turns(write, writes, priority)
        if isinstance(outcome, Wait) or len(writes[0]) == 2 or is_turn(outcome.reply.intent):
            self._writes[name] = write
        if created_ts is not None and isinstance(outcome, Wait):
            self._check_write_order(write, request)
        return outcome

    def _check_turns(self, write: _Write, writes: Sequence[KeyWrite], priority: int) -> None:
        holders = [each for key, *_ in writes for each in self._table.holders(key).items()]
        turns = frozenset([owner.priority for owner, modes in holders if modes & PROTECTION]) - {priority}
        has_lock = any(modes & KEY_MODES and owner.priority != priority for owner, modes in holders)
        has_read = len(writes[0]) == 3 and any(each[-1] for each in writes)
        is_taking_over = self._gate.taken_over is not None and not self._gate.has_all_locks()
        if has_lock or has_read or is_taking_over or self._table.prefixes:
            write.turns = frozenset()
        elif not write.turns:
            write.turns = turns
        elif later := turns - write.turns:
            raise Violation(f"a write of {writes[0][0]!r} waits for the turns {set(later)} after {set(write.turns)}")

    def _check_write_order(self, write: _Write, request: Request) -> None:
        waiters = request.progress.owner.waiters if request.progress is not None else []
        if not waiters or write.waiter is None or write.waiter.granted or write.waiter.key != waiters[0].key:
            write.number = next(self._numbers)  # It has not stood in this queue until now.
        write.waiter = waiters[0] if waiters else None
        self._writes = {name: each for name, each in self._writes.items() if self._now() <= each.expected_until}
        self._write_waits = {each: number for each, number in self._write_waits.items() if not each.signal.is_set}
        if write.waiter is not None:
            # A write that comes back late may still have its place.
            write.number = self._write_waits.setdefault(write.waiter, write.number)
            self._check_order(write.waiter, {each.waiter: each.number for each in self._writes.values() if each.waiter})


class PromiseChecker:
    """The checker of one start of a node."""

    def __init__(self, store: Any) -> None:
        self._store = store
        self._endpoint = store.hooks.services[LockKeys]
        self._ranges: dict[RangeGate, _Range] = {}

    def attach(self) -> None:
        """Intercept the store's requests for locks and turns, and through them the gates of their ranges."""
        handlers = self._store.services.handlers
        for kind in (LockKeys, LockAndRead, AwaitTurn):
            handlers[kind] = partial(self._serve, handlers[kind])

    def _serve(self, serve: Callable[[Request], Coro[Any]], request: Request) -> Coro[Any]:
        message: Any = request.message
        handler, result, checker = serve(request), None, None
        is_lock = isinstance(message, LockKeys) and bool(message.modes & KEY_MODES)
        has_waited = False
        while True:
            earlier = self._waiters_of(message) if is_lock else []
            try:
                instruction, reply = handler.send(result), None
            except StopIteration as end:
                instruction, reply = None, end.value
            if (current := self._checker_of(request)) is not None and is_lock:
                if checker is None:
                    checker = current
                    checker.on_lock_request(request, message)
                for waiter in [each for each in self._waiters_of(message) if each not in earlier]:
                    current.on_lock_wait(waiter, earlier, not has_waited and is_newcomer(message.rank))
                    has_waited = True
                if isinstance(reply, KeysLocked):
                    current.on_locked(request, message, reply)
            if instruction is None:
                return reply
            result = yield instruction

    def _waiters_of(self, message: LockKeys) -> list[Waiter]:
        service = self._endpoint.service
        owner = None if service is None else service.table.owners.get(message.owner_id)
        return [] if owner is None else list(owner.waiters)

    def _checker_of(self, request: Request) -> _Range | None:
        replica = self._store.replicas.by_group.get(request.group_id)
        gate = getattr(getattr(replica and replica.machine, "leader_state", None), "write_gate", None)
        if not isinstance(gate, RangeGate) or not gate.is_current:
            return None
        if gate not in self._ranges:
            self._ranges = {each: checker for each, checker in self._ranges.items() if each.is_current}
            self._ranges[gate] = _Range(gate, self._endpoint.service.table, lambda: self._store.now)
        return self._ranges[gate]
