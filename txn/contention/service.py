"""The requests for a node's locks and turns (rules N2 to N6, Q2 to Q5 and Q7)."""

from collections.abc import Callable, Sequence
from itertools import islice
from operator import attrgetter
from typing import Final

from argosy.node.base.codec import Message
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Gather, Send, Signal, Sleep, Spawn, Wait
from argosy.node.base.spans import SpanSet
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, Refused
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.contention import discovery, handover
from argosy.txn.contention.lock_messages import (
    BLOCKERS_MAX,
    LOCK_SECONDS,
    NO_ROOM,
    PROCESS_ID_BYTES,
    SKIPPED,
    ClaimPrefix,
    Deadlocked,
    KeysLocked,
    ListLocks,
    ListLockWaits,
    LockAndRead,
    LockBlocked,
    LockedAndRead,
    LockKeys,
    LocksHandedOver,
    LocksRenewed,
    ProbeLocks,
    RenewLocks,
    ReportWait,
    TakeOverLocks,
    UnlockKeys,
    party_of,
)
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.contention.messages import (
    POLL_SECONDS,
    AwaitTurn,
    ContendedKeysResponse,
    EndTurn,
    GetContendedKeys,
    GetRival,
    TurnResponse,
)
from argosy.txn.contention.modes import NO_MODES, PREFIX_MODES, PROTECTION, SHARE, TURN, Modes
from argosy.txn.contention.range_gate import BRIEF_DELAY_SECONDS, RangeGate
from argosy.txn.contention.ranking import ContentionRanking
from argosy.txn.contention.ranks import PASSING_RANK, kept_rank
from argosy.txn.contention.records import Owner, Waiter
from argosy.txn.contention.rivals import Rivals
from argosy.txn.contention.room import LOCK_BYTES, OWNERS_MAX, LockLimits, has_room
from argosy.txn.contention.wait_graph import WaitGraph
from argosy.txn.evaluation.sorted_writes import keys_to_check
from argosy.txn.protocol.replies import PRESENT, KeysChecked, ReadResponse
from argosy.txn.requests.check import CheckKeys
from argosy.txn.requests.read import ReadRequest

WAITERS_MAX: Final = 8_192
SINGLE_LOCKS_MAX: Final = 16_384  # An owner with this many locks gets all further keys in pages (rule N10).
SWEEP_SECONDS: Final = 0.05  # the interval between checks for expired owners and for waiters of lost ranges
READ_SECONDS: Final = 0.1  # A slower read for a turn, such as one that meets an intent, is left to the client.
AT_LIMIT: Final = Refused("too many transactions hold or wait for locks on this node", retryable=True)
TAKING_OVER: Final = Busy("the range's leader is taking over the locks of the previous one")
NOT_YET: Final = TurnResponse(granted=False, contended=True, read=None)


class LockService:
    """The lock table of one node. `_sweep` runs exactly while it has owners.

    No request confirms the leadership before it locks, because the locks of a deposed leader do no harm.
    """

    def __init__(self, store: Store, nodes: Callable[[], Sequence[int]], limits: LockLimits | None) -> None:
        self.limits = limits or LockLimits()
        self.table = LockTable()
        self.waiting: dict[Waiter, RangeGate] = {}
        self.ranking = ContentionRanking()
        # The handlers of the requests that may wait, by message class. `serve_at_once` handles the others.
        self.handlers: dict[type, Callable[[Request], Coro[Message]]] = {
            AwaitTurn: self._await_turn,
            LockKeys: self._lock,
            LockAndRead: self._lock,
            ClaimPrefix: self._lock,
            ProbeLocks: self._lock,
            UnlockKeys: self._unlock_or_renew,
            RenewLocks: self._unlock_or_renew,
            TakeOverLocks: self._give_up_locks,
        }
        self._store = store
        self._nodes = nodes
        self._graph = WaitGraph()
        self._rivals = Rivals(store)
        self._collecting: dict[Signal, handover.Collection] = {}  # by the signal of its end
        self._is_sweeping = False
        self._has_seen_locks = False  # All nodes learn this (txn/contention/discovery.py).

    def on_lead(self, machine: RangeStateMachine) -> None:
        """Take over the locks of a range before it admits writes, if the cluster's clients use locks."""
        if self._has_seen_locks:
            gate = RangeGate(self.table, machine, self._now)
            machine.start_leader_task(self._take_over(machine, gate.start_take_over()))

    def on_node_connected(self, node: int) -> None:
        """Tell a node that the cluster uses locks."""
        if self._has_seen_locks:
            self._store.start_task(discovery.announce_locks(self._store, node))

    def has_stray_locks(self) -> bool:
        """Return whether this node has locks outside the ranges that it leads, or is still collecting some."""
        if not self._has_seen_locks:
            return False
        led = SpanSet()
        for replica in self._store.replicas.by_group.values():
            if isinstance(replica.machine, RangeStateMachine) and not replica.is_follower:
                led.add(replica.machine.start, replica.machine.end)
        return bool(self._collecting) or any(handover.has_locks(self.table, *gap) for gap in led.gaps(MIN_KEY, MAX_KEY))

    def serve_at_once(self, request: Request) -> Coro[Message]:
        """Serve a request of `txn/contention/endpoint.py` that never waits."""
        yield from ()
        message = request.message
        table = self.table
        now = self._store.now
        if isinstance(message, EndTurn):
            if owner := table.owners.get(_turn_id(message)):
                table.remove(owner, now)
            return Done()
        if isinstance(message, GetRival):
            gate = self._find_gate(request, message.key)
            return self._rivals.find(request, message, gate.machine.mvcc) if isinstance(gate, RangeGate) else gate
        if isinstance(message, ReportWait):
            return self._report_wait(request, message)
        if isinstance(message, ListLocks):
            return handover.list_locks(table, message)
        if isinstance(message, ListLockWaits):
            return handover.list_waits(table)
        assert isinstance(message, GetContendedKeys), f"unexpected request for the lock service: {message!r}"
        lengths = {each.key: len(table.queues[each.key].waiters) for each in self.waiting if not each.signal.is_set}
        return ContendedKeysResponse(self.ranking.top(message.limit, now, lengths))

    def _find_gate(self, request: Request, key: bytes) -> RangeGate | Message:
        """Return the gate of the request's range, or the reply if this node does not lead that range."""
        replica = self._store.replicas.by_group.get(request.group_id)
        if replica is None:
            return GroupNotFound(request.group_id)
        machine = replica.machine
        if replica.raft.leader_state is None:
            return replica.not_leader_reply()
        if not isinstance(machine, RangeStateMachine):
            return Refused("a request for a lock or a turn must be sent to a range")
        if machine.leader_state is None:
            return Busy("the range's leader is still catching up")
        is_routed = request.range_version == machine.range_version and machine.start <= key < machine.end
        if not is_routed or machine.frozen_merge_id:
            return machine.routing_error(request.range_version)
        gate = machine.leader_state.write_gate
        if isinstance(gate, RangeGate) and gate.range_version == machine.range_version:
            return gate
        return RangeGate(self.table, machine, self._now)

    def _now(self) -> float:
        return self._store.now

    def _admit(self, request: Request, owner_id: bytes, priority: int) -> Owner | None:
        """Return the owner of a request, or None if the node has too many."""
        table = self.table
        owner = table.owners.get(owner_id)
        if owner is None and len(table.owners) >= OWNERS_MAX:
            return None
        if owner is None:
            owner = table.owner(owner_id, priority)
            self._start_sweep()
        owner.conn_id = request.conn_id
        if request.caller is not None:
            owner.user = request.caller.user
        return owner

    def _wait(
        self, request: Request, gate: RangeGate, waiter: Waiter, seconds: float, keeps_place: bool = False
    ) -> Coro[None]:
        """Wait in a queue until the lock is granted, the range is lost, or `seconds` have passed."""
        store = self._store
        joined_at = store.now
        self.table.enqueue(waiter)
        if not waiter.modes & TURN:
            self.table.end_protection(waiter.owner.priority, store.now)
            self.table.end_write_waits(waiter.owner.priority)
        if store.admission.total:
            store.admission.completed.append(request)  # Waiters must not crowd out the holder's requests.
        self.waiting[waiter] = gate
        if request.recorder is not None:
            blockers = self.table.blockers(waiter.owner, waiter.key, waiter.modes)
            is_locked = not waiter.modes & TURN or any(not each.held.get(waiter.key, 0) & TURN for each in blockers)
            request.recorder.enter("lock" if is_locked else "conflict")
        yield from Wait(waiter.signal, seconds)
        if not waiter.signal.is_set:
            if waiter.modes & TURN:
                self.table.expire_turn(waiter.key, store.now)
            elif gate.is_current:  # It yields to earlier waiters only briefly, which avoids a deadlock (rule Q7).
                self.table.try_grant(waiter, store.now)
        self.ranking.record(waiter.key, int(waiter.granted), store.now - joined_at, store.now)
        if keeps_place and not waiter.signal.is_set:
            yield Spawn(self._leave_queue(waiter, POLL_SECONDS))
        else:
            yield from self._leave_queue(waiter, 0.0)

    def _leave_queue(self, waiter: Waiter, seconds: float) -> Coro[None]:
        """Withdraw a waiter, after `seconds` in which its owner's next request can take its place."""
        if seconds:
            yield from Wait(waiter.signal, seconds)
        del self.waiting[waiter]
        self.table.withdraw(waiter)

    def _start_sweep(self) -> None:
        if not self._is_sweeping:
            self._is_sweeping = True
            self._store.start_task(self._sweep())

    def _sweep(self) -> Coro[None]:
        while self.table.owners:
            yield Sleep(SWEEP_SECONDS)
            self._expire()
        self._is_sweeping = False

    def _expire(self) -> None:
        for waiter, gate in self.waiting.items():
            if not gate.is_current:
                self.table.withdraw(waiter)
        is_closed = self._store.dispatcher.is_closed
        self.table.expire([each for each in self.table.owners.values() if is_closed(each.conn_id)], self._store.now)

    # -- Turns -------------------------------------------------------------------------------------------------------

    def _await_turn(self, request: Request) -> Coro[Message]:
        message = request.message
        assert isinstance(message, AwaitTurn), f"unexpected request for a turn: {message!r}"
        key = message.key
        gate = self._find_gate(request, key)
        if not isinstance(gate, RangeGate):
            return gate
        self._rivals.watch()
        owner = self._admit(request, _turn_id(message), message.priority)
        if owner is None or len(self.waiting) >= WAITERS_MAX:
            return AT_LIMIT
        owner.priority = message.priority
        if owner.held.get(key, NO_MODES) & PROTECTION:  # The owner may be waiting for those whom it keeps out.
            self.table.release(owner, (key,), TURN, self._store.now)
        modes = TURN | PROTECTION if message.protect else TURN
        must_wait = not self.table.try_in_order(owner, key, modes, message.priority)
        if must_wait:
            waiter = Waiter(owner, key, modes, rank=message.priority, seconds=float(message.seconds))
            yield from self._wait(request, gate, waiter, POLL_SECONDS)
            if not waiter.granted:
                return NOT_YET
        else:
            owner.expires_at = self._store.now + message.seconds
            self.ranking.record(key, 1, 0.0, self._store.now)
        reply = None
        if message.read:
            reply = yield from _read_granted(_read(request, ReadRequest((key,), 0), READ_SECONDS), (key,), modes, gate)
        queue = self.table.queues.get(key)
        is_contended = must_wait or (queue is not None and bool(queue.waiters))
        return TurnResponse(True, is_contended, reply if type(reply) is ReadResponse else None)

    # -- Locks -------------------------------------------------------------------------------------------------------

    def _await_take_over(self, gate: RangeGate) -> Coro[bool]:
        """Wait until this node has all locks of a range (rule N5). Returns False if the request must be sent again."""
        self._has_seen_locks = True
        if gate.taken_over is None:
            yield Spawn(self._take_over(gate.machine, gate.start_take_over()))
        assert gate.taken_over is not None, "the range has begun to take over its locks"
        return gate.taken_over.is_set or ((yield from Wait(gate.taken_over, POLL_SECONDS)) and gate.is_current)

    def _unlock_or_renew(self, request: Request) -> Coro[Message]:
        message = request.message
        assert isinstance(message, (UnlockKeys, RenewLocks)), f"unexpected request for held locks: {message!r}"
        gate = self._find_gate(request, message.at)
        if not isinstance(gate, RangeGate):
            return gate
        if not (yield from self._await_take_over(gate)):
            return TAKING_OVER
        owner = self.table.owners.get(message.owner_id)
        now = self._store.now
        if isinstance(message, RenewLocks):
            if owner is None:
                return LocksRenewed(0)
            self._admit(request, owner.id, owner.priority)
            owner.expires_at = now + LOCK_SECONDS
            owner.is_committing = False
            return LocksRenewed(owner.count_in(gate.machine.start, gate.machine.end))
        if owner is not None and message.keys:
            self.table.release(owner, message.keys, message.kept_modes, now)
        elif owner is not None:
            self.table.remove(owner, now)
        return Done()

    def _take_over(self, machine: RangeStateMachine, done: Signal) -> Coro[None]:
        store = self._store
        connected = store.outbox.connection_by_node  # A node with a suspect connection may only be busy.
        others = sorted({*self._nodes(), *connected} - {store.identity.node})
        reachable = [each for each in others if each in connected or store.outbox.is_reachable(each, store.now)]
        message = TakeOverLocks(machine.group_id, machine.start, machine.end)
        self._collecting[done] = handover.Collection(message, store.now + 2 * handover.TAKE_OVER_SECONDS)
        try:
            replies = yield from handover.ask_for_locks(message, reachable, self._leads)
        finally:
            del self._collecting[done]
        handover.install(self.table, message, replies, store.now)
        self._start_sweep()
        done.set()

    def _give_up_locks(self, request: Request) -> Coro[Message]:
        """Pass the locks of a range to its new leader (rule N5)."""
        message = request.message
        assert isinstance(message, TakeOverLocks), f"unexpected request for a range's locks: {message!r}"
        store = self._store
        self._has_seen_locks = True
        if self._leads(message.group_id):  # The news of the sender's term may be just behind its request.
            yield Sleep(BRIEF_DELAY_SECONDS)
            if self._leads(message.group_id):
                return LocksHandedOver((), False)
        for done, each in self._collecting.items():
            if message.overlaps(each.request.start, each.request.end) and store.now < each.awaited_until:
                yield Wait(done, BRIEF_DELAY_SECONDS)
                return LocksHandedOver((), True)
        for waiter, gate in self.waiting.items():  # These waiters must not get the locks that leave.
            if not gate.is_current or message.overlaps(gate.machine.start, gate.machine.end):
                self.table.withdraw(waiter)
        return handover.hand_over(self.table, message, store.now)

    def _leads(self, group_id: int) -> bool:
        replica = self._store.replicas.by_group.get(group_id)
        return replica is not None and not replica.is_follower

    def _lock(self, request: Request) -> Coro[Message]:
        """Take the locks of a request in their order, and then read the keys (rule N2)."""
        message = request.message
        assert isinstance(message, LockKeys), f"unexpected request for locks: {message!r}"
        gate = self._find_gate(request, message.at)
        if not isinstance(gate, RangeGate):
            return gate
        if not (gate.taken_over and gate.taken_over.is_set) and not (yield from self._await_take_over(gate)):
            return TAKING_OVER
        table = self.table
        keys = message.keys
        is_for_keys = not message.modes & PREFIX_MODES
        if is_for_keys and not (gate.machine.start <= min(keys) and max(keys) < gate.machine.end):
            return gate.machine.routing_error(request.range_version)
        if (message.limit or not message.wait_seconds) and (ending := self._ending_blockers(message, gate.machine)):
            yield Gather(tuple([iter(Wait(each.next_release(), BRIEF_DELAY_SECONDS)) for each in ending]))
            if not gate.is_current:
                return TAKING_OVER
        if type(message) is ProbeLocks:
            return self._probe(message)
        owner = self._admit(request, message.owner_id, message.priority)
        if owner is None:
            return AT_LIMIT
        owner.expires_at = self._store.now + LOCK_SECONDS
        count = min(len(keys), message.limit) if message.limit else len(keys)
        packs = is_for_keys and (count >= self.limits.packed_keys_min or len(owner.held) >= SINGLE_LOCKS_MAX)
        weight = 1 + sum(map(len, keys)) // LOCK_BYTES if packs else count
        fits = has_room(owner, weight, table.owners.values(), table.weight, self.limits.room)
        if not is_for_keys and (fits or keys[0] in owner.held):
            return (yield from self._lock_prefix(request, message, gate, owner))
        if table.writes and (message.limit or not message.wait_seconds):
            table.pass_absent_writes(keys, self._store.now)
        if packs or not fits:
            return (yield from self._lock_page(request, message, gate, owner, fits))
        if message.limit:
            free = (key for key in keys if table.try_lock(owner, key, message.modes, message.inside))
            return (yield from self._check(request, message, gate, tuple(islice(free, message.limit)), waited=False))
        return (yield from self._lock_each(request, message, gate, owner))

    def _lock_each(self, request: Request, message: LockKeys, gate: RangeGate, owner: Owner) -> Coro[Message]:
        """Lock the keys one after the other, and wait for those that are not free."""
        table, keys = self.table, message.keys
        deadline = self._store.now + message.wait_seconds
        waited = False
        inside = message.inside
        rank = message.rank if message.wait_seconds else PASSING_RANK
        for key in keys:
            if not table.try_in_order(owner, key, message.modes, rank, inside):
                waited = True
                waiter = Waiter(owner, key, message.modes, rank, LOCK_SECONDS, inside)
                if (reply := (yield from self._wait_for_lock(request, message, gate, waiter, deadline))) is not None:
                    return reply
                rank = kept_rank(rank)
            inside |= message.modes
        if message.returns_value:
            return _with_value((yield from _read_value(request, message, gate)), is_locked=True, waited=waited)
        return (yield from self._check(request, message, gate, keys, waited))

    def _ending_blockers(self, message: LockKeys, machine: RangeStateMachine) -> list[Owner]:
        """Return the blockers whose clients may already know that they have committed (rule X7).

        A request that skips rows has read them, so an unfinished write there has not committed before it began.
        """
        table = self.table
        if not any(map(attrgetter("is_committing"), table.owners.values())):
            return []
        owner = table.owners.get(message.owner_id) or Owner(message.owner_id, message.priority)
        ending: dict[Owner, None] = {}
        for key in table.blocked_keys(owner, message.keys, message.modes, message.inside):
            others = [each for each in table.blockers(owner, key, message.modes, message.inside) if each.is_committing]
            if others and not (message.limit and _has_unfinished_write(machine, key)):
                ending.update(dict.fromkeys(others))
        return list(ending)

    def _probe(self, message: ProbeLocks) -> KeysLocked:
        owner = self.table.owners.get(message.owner_id) or Owner(message.owner_id, message.priority)
        taken = set(self.table.blocked_keys(owner, message.keys, message.modes, message.inside))
        return KeysLocked(0, bytes([SKIPPED if key in taken else 0 for key in message.keys]), waited=False)

    def _lock_prefix(self, request: Request, message: LockKeys, gate: RangeGate, owner: Owner) -> Coro[Message]:
        """Lock a prefix for one range."""
        (prefix,) = message.keys
        waiter = Waiter(owner, prefix, message.modes, message.rank, LOCK_SECONDS, message.inside)
        waiter.is_claim = type(message) is ClaimPrefix
        waiter.arrival = next((each.arrival for each in owner.waiters if each.key == prefix), waiter.arrival)
        must_wait = not self.table.try_lock(owner, prefix, message.modes, message.inside, waiter)
        if must_wait:
            deadline = self._store.now + message.wait_seconds
            if (reply := (yield from self._wait_for_lock(request, message, gate, waiter, deadline))) is not None:
                return reply
        owner.cover(prefix, gate.machine.start, gate.machine.end)
        return KeysLocked(0, bytes(1), must_wait)

    def _lock_page(
        self, request: Request, message: LockKeys, gate: RangeGate, owner: Owner, fits: bool
    ) -> Coro[Message]:
        """Grant each run of free keys at once (rule N10). Unless the request `fits`, only wait for them (rule N15)."""
        table = self.table
        keys = message.keys
        modes = message.modes
        if message.limit:
            taken = set(table.blocked_keys(owner, keys, modes, message.inside))
            keys = tuple([key for key in keys if key not in taken][: message.limit])
        deadline = self._store.now + message.wait_seconds
        waited = False
        rest = keys
        inside = message.inside
        while rest:
            blocked = next(table.blocked_keys(owner, rest, modes, inside), None)
            count = len(rest) if blocked is None else rest.index(blocked)
            if fits:
                table.grant_packed(owner, rest[:count], modes)
                inside |= modes if count else NO_MODES
            rest = rest[count + 1 :]
            if blocked is not None:  # A contended key gets its lock in any case, so that its waiters stay in order.
                rank = kept_rank(message.rank) if waited else message.rank
                waited = True
                waiter = Waiter(owner, blocked, modes, rank, LOCK_SECONDS, inside)
                if (reply := (yield from self._wait_for_lock(request, message, gate, waiter, deadline))) is not None:
                    return reply
                inside |= modes
        is_held = fits or all(table.holders(key).get(owner, 0) & modes == modes for key in keys)
        if not fits and not owner.weight and not owner.waiters:
            owner.expires_at = self._store.now + SWEEP_SECONDS
        if message.returns_value:
            return _with_value((yield from _read_value(request, message, gate)), is_locked=is_held, waited=waited)
        reply = yield from self._check(request, message, gate, keys, waited)
        if is_held or not isinstance(reply, KeysLocked):
            return reply
        return reply.replace(states=bytes([each if each == SKIPPED else each | NO_ROOM for each in reply.states]))

    def _wait_for_lock(
        self, request: Request, message: LockKeys, gate: RangeGate, waiter: Waiter, deadline: float
    ) -> Coro[Message | None]:
        """Wait for a lock that is not free. Returns None once it is granted, or else the reply to the request."""
        table = self.table
        owner = waiter.owner
        if message.returns_value:  # PostgreSQL does not see a row that is still being inserted, and so does not wait.
            found = _with_value((yield _read(request, ReadRequest(message.keys, 0))), is_locked=False, waited=False)
            if not isinstance(found, LockedAndRead) or found.value is None:
                return found
            if not gate.is_current or table.owners.get(owner.id) is not owner:
                return LockBlocked(waiter.key, ())
            if table.try_in_order(owner, waiter.key, waiter.modes, waiter.rank, waiter.inside):
                return None  # It was released during the read.
        if deadline > self._store.now:
            if len(self.waiting) >= WAITERS_MAX:
                return AT_LIMIT
            will_ask_again = message.wait_seconds >= POLL_SECONDS
            yield from self._wait(request, gate, waiter, deadline - self._store.now, keeps_place=will_ask_again)
        if waiter.granted and gate.is_current and table.owners.get(owner.id) is owner:
            return None
        blockers = table.blockers(owner, waiter.key, waiter.modes, waiter.inside, waiter)
        # The session of a committing owner may have gone on, so its waits must not close a cycle (rule X7).
        parties = dict.fromkeys(
            party_of(each.id[:PROCESS_ID_BYTES] if each.is_committing else each.id) for each in blockers
        )
        return LockBlocked(waiter.key, tuple(islice(parties, BLOCKERS_MAX)))

    def _check(
        self, request: Request, message: LockKeys, gate: RangeGate, locked: tuple[bytes, ...], waited: bool
    ) -> Coro[Message]:
        """Return the reply for the keys that were locked, with their states at a timestamp that is fetched now."""
        checked = KeysChecked(0, bytes(len(locked)))
        if locked and message.since_ts:
            query = CheckKeys(locked, (message.since_ts,) * len(locked), 0)
            reply = yield from _read_granted(_read(request, query), locked, message.modes, gate)
            if not isinstance(reply, KeysChecked):
                return reply or Busy("the locked keys could not be read in time")
            checked = reply
        if len(locked) == len(message.keys):
            return KeysLocked(checked.read_ts, checked.states, waited)
        states = dict(zip(locked, checked.states, strict=True))
        count = message.keys.index(locked[-1]) + 1 if len(locked) == message.limit else len(message.keys)
        return KeysLocked(checked.read_ts, bytes([states.get(key, SKIPPED) for key in message.keys[:count]]), waited)

    def _report_wait(self, request: Request, message: ReportWait) -> Message:
        replica = self._store.replicas.by_group.get(PD_GROUP_ID)
        if replica is None:
            return self._store.dispatcher.no_replica_reply(request)
        if replica.is_follower:
            return replica.not_leader_reply()
        cycle = self._graph.report(party_of(message.owner_id), message.wait_id, message.blockers, self._store.now)
        return Deadlocked(cycle) if cycle else Done()


def _turn_id(message: AwaitTurn | EndTurn) -> bytes:
    """Return the id of a turn's owner, which belongs to no process."""
    return bytes(PROCESS_ID_BYTES) + message.waiter_id + message.key


def _has_unfinished_write(machine: RangeStateMachine, key: bytes) -> bool:
    undecided_intent, _ = machine.mvcc.get(encode_key(key), TIMESTAMP_MAX, cut=True)
    return undecided_intent is not None or key in machine.active_leader_state.in_flight


def _read(request: Request, query: CheckKeys | ReadRequest, seconds: float = POLL_SECONDS) -> Send:
    """Return the instruction that reads keys of the request's range, at a timestamp that is fetched then."""
    return Send(LOCAL_NODE, request.group_id, request.range_version, query, seconds)


def _read_granted(read: Send, keys: Sequence[bytes], modes: Modes, gate: RangeGate) -> Coro[Message | None]:
    """Run the `_read` of keys that were just granted in `modes`, so that it sees their newest versions (rule N2).

    The read waits for the writes that were admitted before the grant, but another range can push their commit above the
    read's timestamp. A second timestamp lies above that commit, and the lock or the protection admits no further one.
    """
    reply: Message | None = yield read
    if isinstance(reply, (KeysChecked, ReadResponse)) and modes & (SHARE | PROTECTION) and gate.is_current:
        mvcc, read_ts = gate.machine.mvcc, reply.read_ts
        for key in keys_to_check(mvcc, keys, read_ts + 1):
            if any(mvcc.history(encode_key(key), TIMESTAMP_MAX, read_ts, cut=True)):
                reply = yield read
                break
    return reply


def _read_value(request: Request, message: LockKeys, gate: RangeGate) -> Coro[Message | None]:
    return _read_granted(_read(request, ReadRequest(message.keys, 0)), message.keys, message.modes, gate)


def _with_value(read: Message | None, is_locked: bool, waited: bool) -> Message:
    """Return the reply to `LockAndRead`, given the result of its read."""
    if not isinstance(read, ReadResponse):
        return read or Busy("the locked key could not be read in time")
    value = read.values[0]
    presence = 0 if value is None else PRESENT
    return LockedAndRead(read.read_ts, bytes((presence if is_locked else SKIPPED,)), waited, value)
