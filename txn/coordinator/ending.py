"""The end of a small committed transaction, with one message for each node (rules X7 and X8)."""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from argosy.node.base.codec import Message, encode
from argosy.node.base.coroutine import Coro, Send, Spawn, Wait
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Proposal, Request
from argosy.node.protocol.tags import Tag
from argosy.node.raftstore.local_reads import LOCAL_CONNECTION
from argosy.node.raftstore.store import Store
from argosy.node.replica.replica import Replica
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.ranges.state.decided_intents import DecidedIntents, Decision
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.coordinator.intent_resolver import FinalizedTxn, IntentResolver
lazy from argosy.txn.coordinator.commit_state import CommitState
lazy from argosy.txn.protocol.validation import are_valid_keys, require
lazy from argosy.txn.requests.resolve import WAITING_KEYS_MAX, ResolveIntents

HOLD_SECONDS: Final = 0.2  # how long resolutions wait for another entry of their range
ENDINGS_MAX: Final = 16  # per message. Each can have half a MiB of keys.
NOT_LED: Final = Refused("this node no longer leads one of the transaction's ranges")

RangePart = tuple[int, int, tuple[bytes, ...]]  # a group id, its range version, and the keys of its intents
Fallback = Callable[[], Coro[None]]
Unlock = Callable[[bytes, Sequence[bytes]], Coro[None]]  # It ends an owner's locks in the ranges of some keys.


class Ending(NamedTuple):
    """The commit of a transaction, for the `parts` that a node leads. Unless `owner_id` is empty, its locks end too."""

    decision: Decision
    owner_id: bytes
    parts: tuple[RangePart, ...]


class EndTxn(ServiceRequest, Message, frozen=True, tag=Tag.END_TXN):
    """The commits that a coordinator has decided together. Replies: Done, or Refused if it must turn to each range."""

    endings: tuple[Ending, ...]

    def check(self) -> None:
        """Validate the fields."""
        keys = tuple([key for ending in self.endings for _, _, keys in ending.parts for key in keys])
        are_valid = [
            len(txn_id) == TXN_ID_BYTES and 0 < start_ts <= commit_ts <= TIMESTAMP_MAX
            for (txn_id, start_ts, commit_ts), _, _ in self.endings
        ]
        require(all(are_valid) and are_valid_keys(keys), "the end of a transaction has an invalid id, timestamp or key")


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
        self._unsent: dict[int, dict[Fallback, Ending]] = {}  # by node, until later in the same step

    def announce(self, txn: CommitState, commit_ts: int, fallback: Fallback) -> None:
        """Tell the cached leaders of a transaction's ranges once, and start `fallback` for any that is missed."""
        keys = sorted(txn.reads.union(txn.keys)) if txn.owner_id else txn.keys
        parts_by_node: dict[int, list[RangePart]] = {}
        for descriptor, node, key_slice in self._router.range_cache.route_keys(keys):
            written = tuple(filter(txn.key_commit_ts.__contains__, keys[key_slice]))
            parts_by_node.setdefault(node, []).append((descriptor.group_id, descriptor.range_version, written))
        if not parts_by_node:
            self._store.start_task(fallback())
        decision = Decision(txn.txn_id, txn.start_ts, commit_ts)
        for node, parts in parts_by_node.items():
            ending = Ending(decision, txn.owner_id, tuple(parts))
            if node == self._store.identity.node:
                if not self._end(ending):
                    self._store.start_task(fallback())
                continue
            batch = self._unsent.get(node)
            if not batch or len(batch) >= ENDINGS_MAX:
                batch = self._unsent[node] = {}
                self._store.start_task(self._send(node, batch))
            batch[fallback] = ending

    def _send(self, node: int, batch: dict[Fallback, Ending]) -> Coro[None]:
        self._unsent.pop(node, None)
        reply = yield Send(node, 0, 0, EndTxn(tuple(batch.values())), RPC_TIMEOUT_SECONDS)
        if type(reply) is not Done:
            for fallback in batch:
                yield Spawn(fallback())

    def serve(self, request: Request) -> Coro[Message]:
        """Serve an `EndTxn`."""
        yield from ()
        assert isinstance(request.message, EndTxn), f"unexpected request: {request.message!r}"
        results = list(map(self._end, request.message.endings))
        return Done() if all(results) else NOT_LED

    def _end(self, ending: Ending) -> bool:
        is_complete = True
        for group_id, range_version, keys in ending.parts:
            replica = self._store.replicas.by_group.get(group_id)
            machine = None if replica is None else replica.machine
            if replica is None or not isinstance(machine, RangeStateMachine) or machine.leader_state is None:
                is_complete = False
                continue
            if machine.range_version != range_version:
                is_complete = False
                continue
            if keys and (decided := self._decide(replica, machine, keys, ending.decision)) not in self._held:
                self._held.add(decided)
                self._store.start_task(self._hold(decided))
            if ending.owner_id:
                gate = machine.leader_state.write_gate
                if gate is not None and gate.has_all_locks():
                    gate.release_locks(ending.owner_id)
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
        for key in keys:  # The news of an earlier commit can arrive after that of the key's next writer.
            if key not in decided.by_key or decided.by_key[key].commit_ts < decision.commit_ts:
                decided.by_key[key] = decision
        machine.mvcc.note_commit_bound(decision.txn_id, (decision.commit_ts, True))
        is_paced = self._store.dispatcher.disk.active  # Only a request of its own passes the admission of a full disk.
        if is_paced or machine.mvcc.observer is not None or len(decided.by_key) >= WAITING_KEYS_MAX:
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
