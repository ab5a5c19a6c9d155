"""A node's queues on contended keys, and the requests that wait in them (rules Q2, Q3 and Q5)."""

from typing import Any, Final

from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send, Sleep, Wait
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, Refused
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.contention.key_queue import KeyQueue, Waiter
from argosy.txn.contention.messages import (
    POLL_SECONDS,
    AwaitTurn,
    ContendedKeysResponse,
    EndTurn,
    GetContendedKeys,
    TurnResponse,
)
from argosy.txn.contention.ranking import ContentionRanking
from argosy.txn.protocol.replies import ReadResponse
from argosy.txn.requests.read import ReadRequest

QUEUES_MAX: Final = 1_024  # per node
WAITERS_MAX: Final = 8_192  # per node
SWEEP_SECONDS: Final = 0.05  # the interval between checks for expired turns and for queues of lost ranges
READ_SECONDS: Final = 0.1  # A slower read, such as one that meets an intent, is left to the client.
AT_LIMIT: Final = Refused("too many transactions wait for keys on this node", retryable=True)
NOT_YET: Final = TurnResponse(False, True, None)


class _LeaderQueue:
    """A queue, which is valid for one term and one range version of its range's leader."""

    def __init__(self, queue: KeyQueue, machine: RangeStateMachine) -> None:
        self.queue, self._machine = queue, machine
        self._leader_state, self._range_version = machine.active_leader_state, machine.range_version
        if self._leader_state.write_gates is None:
            self._leader_state.write_gates = {}
        self._leader_state.write_gates[queue.key] = queue

    def is_led_by(self, machine: RangeStateMachine) -> bool:
        return machine.leader_state is self._leader_state and machine.range_version == self._range_version

    def is_in_use(self) -> bool:
        return self.queue.holder is not None and self.is_led_by(self._machine)

    def close(self) -> None:
        self.queue.dissolve()
        gates = self._leader_state.write_gates
        assert gates is not None, "an open queue must be among the write gates of its range"
        del gates[self.queue.key]
        self._leader_state.write_gates = gates or None


class TurnService:
    """The queues of one node. `_sweep` runs exactly while there are any."""

    def __init__(self, store: Store) -> None:
        self.queues: dict[bytes, _LeaderQueue] = {}
        self.waiting = 0  # the requests that wait in all queues
        self.ranking = ContentionRanking()
        self._store = store
        self._is_sweeping = False

    def serve(self, request: Request) -> Coro[Any]:
        """Serve an AwaitTurn, EndTurn or GetContendedKeys."""
        message = request.message
        if isinstance(message, AwaitTurn):
            return (yield from self._await_turn(request, message))
        if isinstance(message, EndTurn):
            if message.key in self.queues:
                self.queues[message.key].queue.leave((message.priority, message.waiter_id))
            return Done()
        assert isinstance(message, GetContendedKeys), f"unexpected request for the turn service: {message!r}"
        lengths = {key: len(each.queue.waiters) for key, each in self.queues.items()}
        return ContendedKeysResponse(self.ranking.top(message.limit, self._store.now, lengths))

    def _await_turn(self, request: Request, message: AwaitTurn) -> Coro[Any]:
        store, queue = self._store, self._find_queue(request, message.key)
        if not isinstance(queue, KeyQueue):
            return queue
        waiter, joined_at = Waiter(message, request.conn_id), store.now
        queue.join(waiter)
        must_wait = not waiter.granted
        if must_wait:
            if store.admission.total:
                store.admission.completed.append(request)  # Waiters must not crowd out the holder's requests.
            self.waiting += 1
            yield from Wait(waiter.signal, POLL_SECONDS)
            self.waiting -= 1
            queue.expire()
            queue.withdraw(waiter)
        self.ranking.record(message.key, int(waiter.granted), store.now - joined_at, store.now)
        if not waiter.granted:
            return NOT_YET
        reply = None
        if message.read:
            read = ReadRequest((message.key,), 0)
            reply = yield Send(LOCAL_NODE, request.group_id, request.range_version, read, READ_SECONDS)
        return TurnResponse(True, must_wait or bool(queue.waiters), reply if type(reply) is ReadResponse else None)

    def _find_queue(self, request: Request, key: bytes) -> Any:
        """Return the key's queue, which is created if necessary, or the reply to a request that cannot join it.

        The leadership is not confirmed, because the queue of a deposed leader does no harm.
        """
        replica = self._store.replicas.by_group.get(request.group_id)
        if replica is None:
            return GroupNotFound(request.group_id)
        machine = replica.machine
        if replica.is_follower:
            return replica.not_leader_reply()
        if not isinstance(machine, RangeStateMachine):
            return Refused("a request for a turn must be sent to a range")
        if machine.leader_state is None:
            return Busy("the range's leader is still catching up")
        if request.range_version != machine.range_version or not machine.start <= key < machine.end:
            return machine.routing_error(request.range_version)
        if key in self.queues and not self.queues[key].is_led_by(machine):
            self.queues.pop(key).close()
        if self.waiting >= WAITERS_MAX or (key not in self.queues and len(self.queues) >= QUEUES_MAX):
            return AT_LIMIT
        if key not in self.queues:
            self.queues[key] = _LeaderQueue(KeyQueue(key, self._now, self._store.dispatcher.is_closed), machine)
            if not self._is_sweeping:
                self._is_sweeping = True
                self._store.start_task(self._sweep())
        return self.queues[key].queue

    def _now(self) -> float:
        return self._store.now

    def _sweep(self) -> Coro[None]:
        while self.queues:
            yield Sleep(SWEEP_SECONDS)
            for key, each in list(self.queues.items()):
                each.queue.expire()
                if not each.is_in_use():
                    self.queues.pop(key).close()
        self._is_sweeping = False
