"""The commit of a large transaction, which its client drives (rules B1, B2, B5 and B6).

Only the owner can commit it. Until the owner has asked for that, every failure is therefore a definite abort, and the
coroutine may be closed. The primary's leader resolves the intents in either case.
"""

from bisect import bisect_left
from collections.abc import Iterator
from typing import Final

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, ETCD_SPACE, MAX_KEY, MIN_KEY
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.txn.client.commit.commit_set import CommitSet
from argosy.txn.client.commit.submission import Failed, Submission, failed_by
from argosy.txn.client.errors import abort_error, blocked_error, write_error
from argosy.txn.client.spill.reads import find_listed
from argosy.txn.client.spill.spans import Span, coalesce_spans
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.coordinator.commit_state import CommitState, PrewriteItems
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.config import (
    HEARTBEAT_SECONDS,
    REFRESH_SPAN_KEYS_MAX,
    SEAL_SECONDS_MAX,
    TRANSACTION_BYTES_MAX,
    TRANSACTION_KEYS_MAX,
    WRITE_SET_KEY_BYTES_MAX,
    WRITE_SPANS_MAX,
)
from argosy.txn.protocol.errors import Aborted, ArgosyError, BadInput, RequestRejected
from argosy.txn.protocol.lease_names import LEASE_ROWS_END, leases_named_by
from argosy.txn.protocol.replies import (
    Committed,
    IntentMissing,
    Locked,
    ReadConflict,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.requests.large import BeginLargeTxn, CommitLargeTxn, HeartbeatTxn
from argosy.txn.requests.resolve import PutTxnRecord
lazy from argosy.txn.client.transaction import KvTransaction

FIRST_SEAL_SECONDS: Final = 0.5
COMMIT_ATTEMPTS: Final = 8
STEP_TIMEOUTS: Final = 3  # Each step may take this many of the database's timeouts, because a failure loses much work.
_ORDINARY_LIMITS: Final = (
    f"at most {TRANSACTION_KEYS_MAX} keys, {WRITE_SET_KEY_BYTES_MAX >> 20} MiB of keys, and "
    f"{TRANSACTION_BYTES_MAX >> 20} MiB of keys and values"
)


class LargeCommit:
    """The sender of a commit whose writes have spilled. It looks up the spilled reads of the keys that it writes.

    1. The session's `on_commit_wait` is called with True when the commit begins, and with False before it may take
       effect. It may raise an ArgosyError to end the commit.
    2. The submission is in doubt once a committed record was requested. Only the stored record then tells the outcome.
    3. `_failure` is a heartbeat's reply that has shown that the transaction cannot commit.
    4. `_is_decided` means that a transaction record is known to exist.
    """

    def __init__(self, transaction: "KvTransaction", submission: Submission, commit_set: CommitSet) -> None:
        assert commit_set.spilled is not None, "the writes of a large transaction have spilled"
        self.submission = submission
        self.commit_set = commit_set
        self._writes = commit_set.spilled
        self._attempt = transaction.state
        self._database, self._router, self._committer = transaction.database, submission.router, transaction.committer
        self._coordinator = TxnCoordinator(self._router, IntentResolver(self._router))
        self._timeout = STEP_TIMEOUTS * self._database.timeout
        self._txn_id, self._primary, self._start_ts = submission.txn_id, submission.primary, submission.start_ts
        self._unwritten_reads = set(commit_set.reads)
        self._failure: Message | None = None
        self._is_decided = self._has_ended = False

    def send(self) -> Coro[Committed | Failed]:
        """Run the whole protocol. Raises BadInput or Unavailable before it has sent anything."""
        self._set_cancellable(True)
        if self._writes.first_key(ETCD_SPACE, MAX_KEY) is not None:
            raise BadInput(f"transaction too large: one that changes etcd's keys can write {_ORDINARY_LIMITS}")
        spans = yield from self._write_spans()
        self._database.context.keep_running()
        yield Spawn(self._keep_alive())
        try:
            yield from self._expect(Done, BeginLargeTxn(self._primary, self._txn_id, self._start_ts, spans))
            yield from self._heartbeat(0.0)
            lowest_ts = yield from self._prewrite_all()
            return (yield from self._refresh_and_commit(lowest_ts))
        except ArgosyError as error:
            return (yield from self._give_up(error))
        finally:
            self._has_ended = True

    def _set_cancellable(self, is_cancellable: bool) -> None:
        if self._attempt.locker is not None:
            self._attempt.locker.on_commit_wait(is_cancellable)

    # -- Prewrites ---------------------------------------------------------------------------------------------------

    def _write_spans(self) -> Coro[tuple[Span, ...]]:
        """Return spans that cover the writes: at first one for each range, from its first written key to its last."""
        router, spans = self._router, list[Span]()
        key: bytes | None = self._primary
        while key is not None:
            descriptor = router.range_cache.find(key) or (yield from router.locate(key, self._timeout))
            if descriptor is None:
                raise write_error()
            spans.append((key, (self._writes.first_key(key, descriptor.end, reverse=True) or key) + b"\x00"))
            key = self._writes.first_key(descriptor.end, MAX_KEY)
            self._attempt.activity.note()
            yield Sleep(0.0)
        return coalesce_spans(spans, WRITE_SPANS_MAX)

    def _prewrite_all(self) -> Coro[int]:
        """Write all intents, and return the highest of their timestamps."""
        lowest_ts = min_commit_ts = yield from fresh_timestamp(self._router, self._timeout)
        lease_by_key = self._named_leases()
        for items in self._batches():
            txn = self._state(items, frozenset(), ())
            txn.min_commit_ts = min_commit_ts
            txn.lease_by_key = lease_by_key
            yield from self._coordinator.prewrite(txn)
            if (failure := txn.failure or self._failure) is not None:
                raise _error_of(failure)
            lowest_ts = max(lowest_ts, *txn.key_commit_ts.values())
        return lowest_ts

    def _named_leases(self) -> dict[bytes, int]:
        """Return the leases that the intents name, by key (rule E10)."""
        lease_by_key: dict[bytes, int] = {}
        for page in self._writes.pages(ATTACHMENT_PREFIX, LEASE_ROWS_END):
            lease_by_key.update(leases_named_by(page.changes.items()))
        return lease_by_key

    def _batches(self) -> Iterator[PrewriteItems]:
        """Yield the writes in key order, each with whether the transaction has read its key."""
        spans, batch_keys = self.commit_set.spans, self._database.limits.batch_keys
        for changes, first, last in self._writes.pages(MIN_KEY, MAX_KEY):
            keys, read = sorted(changes), self._unwritten_reads.intersection(changes)
            self._unwritten_reads -= read
            read.update(find_listed(self._attempt.reads.key_spans, keys))
            for start, end in spans[max(bisect_left(spans, (first,)) - 1, 0) : bisect_left(spans, (last,))]:
                read.update(keys[bisect_left(keys, start) : bisect_left(keys, end)])
            for index in range(0, len(keys), batch_keys):
                yield tuple([(key, changes[key], key in read) for key in keys[index : index + batch_keys]])

    def _state(self, items: PrewriteItems, reads: frozenset[bytes], spans: tuple[Span, ...]) -> CommitState:
        keys, deadline = tuple([item[0] for item in items]), self._router.now() + self._timeout
        txn = CommitState(
            self._txn_id, self._start_ts, self.commit_set.priority, deadline, keys, items, reads, spans, False
        )
        txn.large_primary = self._primary
        return txn

    # -- Commit point ------------------------------------------------------------------------------------------------

    def _refresh_and_commit(self, lowest_ts: int) -> Coro[Committed | Failed]:
        """Hold readers back, refresh the reads at a fresh timestamp, and commit there (rule B5)."""
        if self.commit_set.scanned_rows > REFRESH_SPAN_KEYS_MAX:
            # The ranges remember this pass, so the next one is short.
            yield from self._refresh((yield from fresh_timestamp(self._router, self._timeout)), frozenset())
        for attempt in range(COMMIT_ATTEMPTS):
            yield from self._heartbeat(min(FIRST_SEAL_SECONDS * 2**attempt, SEAL_SECONDS_MAX))
            commit_ts = yield from fresh_timestamp(self._router, self._timeout)
            if commit_ts < lowest_ts:  # A client has forged a future timestamp.
                break
            yield from self._refresh(commit_ts, frozenset(self._unwritten_reads))
            if not self.submission.is_in_doubt:
                self._set_cancellable(False)
                self.submission.raise_doubt()
                self._committer.in_flight.add(self._attempt)
            message = CommitLargeTxn(self._primary, self._txn_id, self._start_ts, commit_ts)
            result = yield from self._router.call(self._primary, message, self._timeout)
            if type(result.reply) is TxnRecordResponse:
                return self._outcome(result.reply, _error_of(TxnAborted()))
            if type(result.reply) is not TimestampPushed:
                raise _error_of(result.reply)
            yield Sleep(FIRST_SEAL_SECONDS * self._router.rng())  # The readers that have waited go first.
        raise Aborted("transaction aborted because readers kept overtaking its commit; retry the transaction")

    def _refresh(self, read_ts: int, reads: frozenset[bytes]) -> Coro[None]:
        reply = yield from self._coordinator.validate_reads(self._state((), reads, self.commit_set.spans), read_ts)
        if type(reply) is not Done:
            raise _error_of(reply)

    def _give_up(self, error: ArgosyError) -> Coro[Committed | Failed]:
        """Write an aborted record, and return the outcome. An earlier attempt may have committed."""
        reply = yield from self._abort()
        if type(reply) is TxnRecordResponse:
            return self._outcome(reply, error)
        return failed_by(error)

    def _outcome(self, record: TxnRecordResponse, error: ArgosyError) -> Committed | Failed:
        """Return the outcome in the transaction record, with `error` if that says aborted."""
        self._is_decided = True
        if record.commit_ts:
            return Committed(record.commit_ts)
        self.submission.clear_doubt()
        return Failed(error)

    def _abort(self) -> Coro[object]:
        message = PutTxnRecord(self._primary, self._txn_id, self._start_ts, 0, False)
        try:
            reply: object = (yield from self._router.call(self._primary, message, RPC_TIMEOUT_SECONDS_MAX)).reply
        except RequestRejected:
            return None
        return reply

    # -- Requests ----------------------------------------------------------------------------------------------------

    def _keep_alive(self) -> Coro[None]:
        """Send heartbeats until the commit ends, and abort the transaction if its coroutine was closed (rule B6)."""
        heartbeat = HeartbeatTxn(self._primary, self._txn_id, self._start_ts, 0.0)
        while not self._has_ended:
            yield Sleep(HEARTBEAT_SECONDS)
            if not self._has_ended:
                self._attempt.activity.note()
                reply = (yield from self._router.call(self._primary, heartbeat, RPC_TIMEOUT_SECONDS_MAX)).reply
                if type(reply) is StartTsTooOld or (type(reply) is TxnStatusResponse and reply.commit_ts == 0):
                    self._failure = reply if type(reply) is StartTsTooOld else TxnAborted()
        if not self._is_decided:
            yield from self._abort()

    def _heartbeat(self, seal_seconds: float) -> Coro[None]:
        return self._expect(TxnStatusResponse, HeartbeatTxn(self._primary, self._txn_id, self._start_ts, seal_seconds))

    def _expect(self, kind: type[Message], message: Message) -> Coro[None]:
        """Send a request to the primary, and raise an error unless the reply is of this kind."""
        result = yield from self._router.call(self._primary, message, self._timeout)
        if type(result.reply) is not kind:
            raise _error_of(result.reply, result.reason)


def _error_of(reply: object, reason: str = "") -> ArgosyError:
    """Return the error for a reply that prevents the commit, or for a missing one."""
    if type(reply) is Locked:
        return blocked_error(reply.intent.key)
    if type(reply) in (ReadConflict, StartTsTooOld, TxnAborted, IntentMissing):
        return abort_error(reply)
    return write_error(reply, reason)
