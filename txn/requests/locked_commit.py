"""The commits that also check a transaction's locked keys and release its locks (rules N13 and C9)."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from argosy.node.base.codec import Message, encode
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import decode_intent
from argosy.ranges.state.requests import RangeCommand
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.lease_names import leases_named_by
from argosy.txn.protocol.replies import Committed, KeysChecked, OnePhaseRejected
from argosy.txn.requests.check import MUST_EXIST, CheckKeys, dependency_holds
from argosy.txn.requests.write import OnePhaseCommit, Prewrite, batch_intents
lazy from argosy.node.base.footprint import Footprint
lazy from argosy.txn.evaluation import intents
lazy from argosy.txn.evaluation.admission import ONE_PHASE_COMMIT, PREWRITE, Admitted, admit_transaction, wait_or_die
lazy from argosy.txn.evaluation.sorted_writes import keys_of
lazy from argosy.txn.protocol.validation import are_valid_keys, is_valid_txn_id, require


class LockedCommit(RangeCommand, KeyedRequest, Message, frozen=True, tag=Tag.LOCKED_COMMIT):
    """A one-phase commit at a timestamp that the node fetches, provided that `dependencies` hold there.

    The leader checks them before it proposes, so only `commit` enters the log. That has no read set, and its
    `start_ts` is the same old timestamp in all attempts, like the `created_ts` of a put (rule C2a). The commit must
    not lie above `max_commit_ts`. Once it is applied, the leader ends the locks of `owner_id`.

    The replies are those of `OnePhaseCommit`. After OnePhaseRejected, the client checks the dependencies itself.
    """

    commit: OnePhaseCommit
    dependencies: CheckKeys
    owner_id: bytes
    max_commit_ts: int
    permission: ClassVar[Permission] = "keys"
    needs_timestamp: ClassVar[bool] = True

    @property
    def since(self) -> int:  # type: ignore[override]
        """The cluster version that understands the request."""
        return self.commit.since

    def check(self) -> None:
        """Validate the fields."""
        self.commit.check()
        self.dependencies.check()
        require(
            is_valid_txn_id(self.owner_id) and not self.commit.reads and not self.commit.spans,
            "a commit with locks needs a valid owner, and cannot have a read set beside its dependencies",
        )

    def key_access(self) -> KeyAccess:
        """Return the dependencies and the write set."""
        return KeyAccess(reads=self.dependencies.keys, writes=self.commit.writes)

    def footprint(self) -> Footprint:
        """Return each key once. Most dependencies are also written."""
        return Footprint(sorted({*self.dependencies.keys, *dict(self.commit.writes)}))

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return len(self.commit.writes)

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return self.commit.only_deletes

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all writes are in [start, end). The followers decide the same from the logged commit."""
        return self.commit.within(start, end)

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the lowest and the highest written key."""
        return self.commit.key_bounds()

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Choose the commit timestamp, check the dependencies there, and propose the ordinary commit."""
        oldest_ts = min(self.dependencies.since_ts)
        commit = self.commit
        min_commit_ts = max(request.ts, commit.min_commit_ts)
        admitted = admit_transaction(
            machine, request, now, ONE_PHASE_COMMIT, commit, commit.writes, min_commit_ts, oldest_ts
        )
        if not isinstance(admitted, Admitted):
            return admitted
        commit_ts = max(admitted.key_commit_ts)
        newest_versions = dict.fromkeys(keys_of(commit.writes), oldest_ts) | admitted.newest_versions
        leader_state = machine.active_leader_state
        if commit_ts > self.max_commit_ts or not self._is_decidable(machine, leader_state):
            return Answer(OnePhaseRejected())
        doubtful = _doubtful(self.dependencies.keys, self.dependencies.since_ts, leader_state, newest_versions)
        if doubtful and (obstacle := _check(machine, request, now, doubtful, commit_ts)):
            return obstacle
        proposal = self.commit.propose(machine, request, commit_ts)
        proposal.body = encode(self.commit)
        return proposal

    def _is_decidable(self, machine: RangeStateMachine, leader_state: RangeLeaderState) -> bool:
        """Return whether this leader has the history of all dependencies, and the locks that it is to release."""
        return (
            self.dependencies.within(machine.start, machine.end)
            and min(self.dependencies.since_ts) >= machine.read_floor
            and leader_state.write_gate is not None
            and leader_state.write_gate.has_all_locks()
        )

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, lease_ids: Sequence[int]
    ) -> ApplyResult:
        """Apply the logged commit on the leader that proposed it, and release the locks if it succeeds."""
        result = self.commit.apply(machine, commit_ts, request_ts, lease_ids)
        gate = None if machine.leader_state is None else machine.leader_state.write_gate
        if gate is not None and type(result.reply) is Committed:
            gate.release_locks(self.owner_id)
        return result

    def release(self, leader_state: RangeLeaderState, commit_ts: int, lease_ids: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight writes, and return the keys that have waiters."""
        return self.commit.release(leader_state, commit_ts, lease_ids)


class LockedCommitRequest(CommitRequest, Message, frozen=True, tag=Tag.LOCKED_COMMIT_REQUEST):
    """A two-phase commit whose `reads` have yet to be checked at `start_ts`, each against its `since_ts` (rule C9).

    The other fields are as in `LockedCommit`. If a check fails, the reply is TxnAborted and the locks stay.
    """

    since_ts: tuple[int, ...] = ()
    owner_id: bytes = b""
    max_commit_ts: int = 0

    def check(self) -> None:
        """Validate the fields."""
        CommitRequest.check(self)
        CheckKeys(self.reads, self.since_ts, self.start_ts).check()
        require(
            is_valid_txn_id(self.owner_id) and self.start_ts > 0 and are_valid_keys(self.reads, ascending=True),
            "a commit with locks needs a valid owner, a timestamp, and its dependencies in key order",
        )
        require(
            not (self.spans or self.chunk_count or leases_named_by(self.writes)),
            "a commit with locks cannot have spans, chunks or keys with a lease",
        )


class CheckForCommit(CheckKeys, Message, frozen=True, tag=Tag.CHECK_FOR_COMMIT):
    """A coordinator's check of the dependencies in a range that gets no prewrite (rule C9)."""

    owner_id: bytes
    permission: ClassVar[Permission] = "node"

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Note that the owner is committing (rule X7), and read the keys."""
        if (gate := machine.active_leader_state.write_gate) is not None:
            gate.on_committing(self.owner_id)
        return CheckKeys.read(self, machine, request, now)


class CheckedPrewrite(Prewrite, Message, frozen=True, tag=Tag.CHECKED_PREWRITE):
    """A prewrite, provided that the dependencies `checked_keys` hold at `start_ts` (rule C9).

    The leader checks them and `max_commit_ts` before it proposes, so an ordinary `Prewrite` enters the log. It replies
    OnePhaseRejected if that fails.
    """

    checked_keys: tuple[bytes, ...]
    since_ts: tuple[int, ...]
    owner_id: bytes
    max_commit_ts: int

    def check(self) -> None:
        """Validate the fields."""
        Prewrite.check(self)
        if self.checked_keys or self.since_ts:
            CheckKeys(self.checked_keys, self.since_ts, self.start_ts).check()

    def footprint(self) -> Footprint:
        """Return each key once."""
        return Footprint(sorted({*self.checked_keys, *keys_of(self.writes)}))

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Choose the timestamps, check the dependencies, and propose the ordinary prewrite."""
        keys = keys_of(self.writes)
        oldest_ts = min(self.since_ts, default=TIMESTAMP_MAX)
        admitted = admit_transaction(machine, request, now, PREWRITE, self, self.writes, self.min_commit_ts, oldest_ts)
        if not isinstance(admitted, Admitted):
            return admitted
        key_commit_ts = admitted.key_commit_ts
        newest_versions = dict.fromkeys(keys, oldest_ts) | admitted.newest_versions
        if max(key_commit_ts) > self.max_commit_ts or oldest_ts < machine.read_floor:
            return Answer(OnePhaseRejected())
        leader_state = machine.active_leader_state
        doubtful = _doubtful(self.checked_keys, self.since_ts, leader_state, newest_versions)
        if doubtful and (obstacle := self._check_doubtful(machine, request, now, doubtful)):
            return obstacle
        if leader_state.write_gate is not None:
            leader_state.write_gate.on_committing(self.owner_id)
        proposal = intents.propose_prewrite(machine, request, keys, key_commit_ts, batch_intents)
        proposal.body = encode(self.plain())
        return proposal

    def _check_doubtful(
        self, machine: RangeStateMachine, request: Request, now: float, doubtful: dict[bytes, int]
    ) -> Answer | Wait | None:
        if min(doubtful) < machine.start or max(doubtful) >= machine.end:  # The range has split.
            return Answer(OnePhaseRejected())
        for key in list(doubtful):
            row, _ = machine.mvcc.get(encode_key(key), self.start_ts, cut=True)
            if row is None:
                continue
            intent = decode_intent(key, row)
            if intent.txn_id == self.txn_id:  # An earlier attempt has checked the key.
                del doubtful[key]
            elif not intent.is_large:  # This transaction may have intents elsewhere (rule C6).
                return wait_or_die(machine, intent, self.priority, self.txn_id, request, now)
        return _check(machine, request, now, doubtful, self.start_ts) if doubtful else None


def _doubtful(
    keys: Sequence[bytes],
    timestamps: Sequence[int],
    leader_state: RangeLeaderState,
    newest_versions: Mapping[bytes, int],
) -> dict[bytes, int]:
    """Return the dependencies that need a read, with their timestamps.

    Most locked keys are also written, so their newest versions are known already. Such a key needs no entry in the
    timestamp cache either, because its write keeps later writers above the commit.
    """
    doubtful = {}
    for key, since_ts in zip(keys, timestamps, strict=True):
        may_have_changed = newest_versions.get(key, TIMESTAMP_MAX) > since_ts or key in leader_state.in_flight
        if may_have_changed or since_ts == MUST_EXIST:
            doubtful[key] = since_ts
    return doubtful


def _check(
    machine: RangeStateMachine, request: Request, now: float, since_ts: Mapping[bytes, int], read_ts: int
) -> Answer | Wait | None:
    """Read dependencies at `read_ts`, and return None if they hold."""
    outcome = CheckKeys(tuple(since_ts), tuple(since_ts.values()), read_ts).read(machine, request, now)
    if isinstance(outcome, Wait):
        return outcome
    assert isinstance(outcome.reply, KeysChecked), "the dependencies are above the safe point"
    return None if all(map(dependency_holds, since_ts.values(), outcome.reply.states)) else Answer(OnePhaseRejected())
