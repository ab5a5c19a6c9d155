"""The end of a small committed transaction, with one message for each node (rules X7 and X8)."""

from collections.abc import Callable, Sequence
from typing import ClassVar, Final

from argosy.node.base.codec import Message, encode
from argosy.node.base.coroutine import Coro, Gather, Send, Spawn, Wait
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Proposal, Request
from argosy.node.protocol.tags import Tag
from argosy.node.raftstore.local_reads import LOCAL_CONNECTION
from argosy.node.raftstore.store import Store
from argosy.node.replica.replica import Replica
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.ranges.state.decided_intents import DecidedIntents, Decision
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.coordinator.commit_state import CommitState
from argosy.txn.coordinator.intent_resolver import FinalizedTxn, IntentResolver
from argosy.txn.protocol.config import SHARDED_COMMIT_VERSION
from argosy.txn.protocol.validation import are_valid_keys, is_valid_txn_id, require
from argosy.txn.requests.resolve import WAITING_KEYS_MAX, ResolveIntents

HOLD_SECONDS: Final = 0.2  # how long resolutions wait for another entry of their range
NOT_LED: Final = Refused("this node no longer leads one of the transaction's ranges")

RangePart = tuple[int, int, tuple[bytes, ...]]  # a group id, its range version, and the keys of its intents
Unlock = Callable[[bytes, Sequence[bytes]], Coro[None]]  # It ends an owner's locks in the ranges of some keys.


class EndTxn(ServiceRequest, Message, frozen=True, tag=Tag.END_TXN):
    """The commit of a transaction, for the `parts` that a node leads. Unless `owner_id` is empty, its locks end too.

    Replies: Done, or Refused if the sender must turn to each range.
    """

    txn_id: bytes
    start_ts: int
    commit_ts: int
    owner_id: bytes
    parts: tuple[RangePart, ...]
    since: ClassVar[int] = SHARDED_COMMIT_VERSION

    def check(self) -> None:
        """Validate the fields."""
        require(
            is_valid_txn_id(self.txn_id)
            and 0 < self.start_ts <= self.commit_ts
            and all(are_valid_keys(keys) for _, _, keys in self.parts),
            "the end of a transaction has an invalid id, timestamp or key",
        )


class _Resolutions(DecidedIntents):
    def take(self, machine: RangeStateMachine, now: float) -> tuple[Proposal, Request] | None:
        if not self.by_key or self.range_version != machine.range_version:
            return None
        txn_ids, start_timestamps, commit_timestamps = zip(*self.by_key.values(), strict=True)
        command = ResolveIntents(tuple(self.by_key), b"".join(txn_ids), commit_timestamps, min(start_timestamps))
        request = Request(LOCAL_CONNECTION, 0, machine.group_id, self.range_version, encode(command), command, now)
        proposal = command.admit(machine, request, now)
        if not isinstance(proposal, Proposal):
            return None
        if self.has_successor:
            proposal.combine = None  # A shared entry applies its prewrites first.
        self.by_key = {}
        self.has_successor = False
        return proposal, request


class TxnEnder:
    """Both sides of `EndTxn`. `_held` has the resolutions for which a `_hold` is running."""

    def __init__(self, store: Store, router: Router, resolver: IntentResolver, unlock: Unlock) -> None:
        self.unlock = unlock
        self.log = store.log_batcher
        self._store = store
        self._router = router
        self._resolver = resolver
        self._held: set[DecidedIntents] = set()

    def announce(self, txn: CommitState, commit_ts: int) -> Coro[bool]:
        """Tell the cached leaders of a transaction's ranges once. Returns whether that has ended it everywhere."""
        keys = sorted(txn.reads.union(txn.keys)) if txn.owner_id else txn.keys
        parts_by_node: dict[int, list[RangePart]] = {}
        for descriptor, node, key_slice in self._router.range_cache.route_keys(keys):
            written = tuple(filter(txn.key_commit_ts.__contains__, keys[key_slice]))
            parts_by_node.setdefault(node, []).append((descriptor.group_id, descriptor.range_version, written))
        is_ended = bool(parts_by_node)
        sends = []
        for node, parts in parts_by_node.items():
            message = EndTxn(txn.txn_id, txn.start_ts, commit_ts, txn.owner_id, tuple(parts))
            if node == self._store.identity.node:
                is_ended = yield from self._end(message)
            else:
                sends.append(Send(node, 0, 0, message, RPC_TIMEOUT_SECONDS))
        replies = (yield Gather(tuple(sends))) if sends else ()
        return is_ended and replies.count(Done()) == len(sends)

    def serve(self, request: Request) -> Coro[Message]:
        """Serve an `EndTxn`."""
        assert isinstance(request.message, EndTxn), f"unexpected request: {request.message!r}"
        return Done() if (yield from self._end(request.message)) else NOT_LED

    def _end(self, message: EndTxn) -> Coro[bool]:
        decision = Decision(message.txn_id, message.start_ts, message.commit_ts)
        is_complete = True
        for group_id, range_version, keys in message.parts:
            replica = self._store.replicas.by_group.get(group_id)
            machine = None if replica is None else replica.machine
            if replica is None or not isinstance(machine, RangeStateMachine) or machine.leader_state is None:
                is_complete = False
                continue
            if machine.range_version != range_version:
                is_complete = False
                continue
            if keys and (decided := self._decide(replica, machine, keys, decision)) not in self._held:
                self._held.add(decided)
                yield Spawn(self._hold(decided))
            if message.owner_id:
                gate = machine.leader_state.write_gate
                if gate is not None and gate.has_all_locks():
                    gate.release_locks(message.owner_id)
                else:
                    is_complete = False
        return is_complete

    def _decide(
        self, replica: Replica, machine: RangeStateMachine, keys: tuple[bytes, ...], decision: Decision
    ) -> DecidedIntents:
        """Let a leader treat intents as resolved, and retry the requests that wait for them."""
        leader_state = machine.active_leader_state
        decided = leader_state.decided
        if decided is None or decided.range_version != machine.range_version:
            decided = leader_state.decided = _Resolutions(machine.range_version)
        if not decided.by_key:
            decided.due_at = self._store.now + HOLD_SECONDS
        decided.by_key.update(dict.fromkeys(keys, decision))
        machine.mvcc.note_commit_bound(decision.txn_id, (decision.commit_ts, True))
        if machine.mvcc.observer is not None or len(decided.by_key) >= WAITING_KEYS_MAX:
            decided.is_awaited.set()
        if replica.parked_count:
            for token in machine.intent_wake_tokens(keys, decision.txn_id):
                replica.unpark(token)
        return decided

    def _hold(self, decided: DecidedIntents) -> Coro[None]:
        """Resolve the intents that no other entry has taken along in time."""
        due_at = 0.0
        while decided.by_key and due_at < decided.due_at and not decided.is_awaited.is_set:
            due_at = decided.due_at
            yield Wait(decided.is_awaited, due_at - self._store.now)
        self._held.remove(decided)
        decided.is_awaited.clear()
        if decided.by_key:
            txns = [FinalizedTxn((key,), *decision) for key, decision in decided.by_key.items()]
            decided.by_key = {}
            yield from self._resolver.resolve_all(txns)
