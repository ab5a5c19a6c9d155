"""Carrying one attempt to commit over several ranges (C3 to C6, F1 to F3).

Owns the service behind `Commit`, run by one node, mostly that which leads the primary's range: the id's coordinator.
The caller is told as soon as the fate is certain; settling follows behind its back, of many attempts at once where
many are decided. Memory only: if the node dies, whoever meets an intent settles it. Does not own that
(txn/coordinator/intent_resolver.py). Read next: txn/coordinator/intent_resolver.py.

    Prewrite to every range in parallel ── all Prewritten, C = max C_k ──┬─ V inside W, or surely C = S: committed (C4)
        │ Locked by an older, time over ─▶ verdict aborted (F3)          └─ else Check V outside W at C, then the
        │ Conflict, IsAborted           ─▶ aborted for ever                  verdict committed(C): committed (C5)
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, cast

from argosy.node.base.coroutine import Coro, Gather, Sleep, Spawn
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Request
from argosy.ranges.base.messages import Intent
from argosy.ranges.routing.batching import batch_timeout, run_in_batches, send_to_leaders
from argosy.ranges.routing.range_cache import KeyRoute
from argosy.ranges.routing.retry import RETRY_DELAY_SECONDS_MIN
from argosy.ranges.routing.router import MOVED, ROUTING_ERRORS, RPC_TIMEOUT_SECONDS, Router, unit_size
from argosy.txn.coordinator.chunk_buffer import ChunkBuffer
from argosy.txn.coordinator.commit_state import CommitState, PrewriteItems, new_commit_state, write_key, write_size
from argosy.txn.coordinator.intent_resolver import (
    QUERY_INTENT_CONCURRENCY,
    RESOLVE_TIMEOUT_SECONDS,
    FinalizedTxn,
    IntentResolver,
)
from argosy.txn.protocol.commit_request import AmbiguousCommit, CommitChunk, CommitRequest
from argosy.txn.protocol.replies import (
    Committed,
    Locked,
    PrewriteResponse,
    ReadConflict,
    RefreshResume,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.requests.read import CheckTxnStatus, Refresh
from argosy.txn.requests.resolve import PutTxnRecord

REFRESH_KEYS_MAX = 4_096  # of one Check
REFRESH_CONCURRENCY = 64  # of one attempt
RESOLVE_ATTEMPTS = 8  # of the work behind the caller's back; after them it is left to whoever meets an intent
RESOLVE_WORKERS_MAX = 2  # flows that settle; more attempts wait, and are then settled together
RESOLVE_BATCH_TXNS = 256  # settled together


class TxnCoordinator:
    """The coordinator of every attempt that was handed to this node.

    1. An attempt's Prewrites all carry the same id, S and W, and are sent by nobody else.
    2. Aborted is told only after a verdict aborted, a reply Conflict or IsAborted, or the refusal of every copy of
       one Prewrite; Committed only after every key answered Prewritten (C4), or after a verdict committed.
    3. After F3's verdict was sent, only its reply counts.
    """

    def __init__(self, router: Router, resolver: IntentResolver) -> None:
        self._router = router
        self._resolver = resolver
        self._resolve_queue: list[tuple[FinalizedTxn, int]] = []  # with the tries that are left
        self._resolving: set[bytes] = set()  # the ids of those, and of those that are being settled
        self._resolve_workers = 0
        self._chunks = ChunkBuffer(router.now)

    def services(self) -> Mapping[type, Callable[[Request], Coro[Any]]]:
        """What a node offers: message class -> flow."""
        return {CommitRequest: self._on_commit, CommitChunk: self._chunks.on_chunk}

    def _on_commit(self, request: Request) -> Coro[Any]:
        commit_request = cast(CommitRequest, request.message)
        if commit_request.chunk_count:
            return self._chunks.execute(commit_request, self.commit)
        return self.commit(new_commit_state(commit_request, self._router.now() + commit_request.timeout))

    # -- C3 to C5 ----------------------------------------------------------------------------------------------------

    def commit(self, txn: CommitState) -> Coro[Any]:
        """The whole way of an attempt; returns what its caller is told."""
        routes = self._router.range_cache.route_keys(txn.keys) if txn.is_small else ()
        if routes:
            messages = [txn.prewrite(txn.writes[some], txn.start_ts) for _, _, some in routes]
            replies = yield send_to_leaders(
                routes, messages, min(RPC_TIMEOUT_SECONDS, txn.deadline - self._router.now())
            )
            rest = self._handle_first_replies(txn, routes, replies)
            if rest:
                yield from Gather(rest)
        else:
            yield from run_in_batches(
                self._router, txn.writes, write_key, write_size, partial(self._prewrite_batch, txn)
            )
        if txn.failure is not None:
            kind = type(txn.failure)
            if kind is DiskFull and not txn.ambiguous and not txn.key_commit_ts:
                return txn.failure  # No intent exists, and a transaction record would only use up the reserve.
            refused = kind in (StartTsTooOld, DiskFull) and not txn.ambiguous
            if kind in (ReadConflict, TxnAborted) or refused:  # a key is never written
                yield Spawn(self._clean_up_aborted(txn))
                return txn.failure
            return (yield from self._abort(txn))
        assert len(txn.key_commit_ts) == len(txn.keys), "an attempt that is not over has a C_k for every key"
        commit_ts = max(txn.key_commit_ts.values())
        if txn.reads_in_write_set or (commit_ts == txn.start_ts and not txn.ambiguous):  # C4
            if len(txn.keys) > QUERY_INTENT_CONCURRENCY:
                yield Spawn(self._finalize_large(txn, commit_ts))
            elif self._enqueue_resolution(txn, commit_ts):
                yield Spawn(self._resolve_worker())
            return Committed(commit_ts)
        return (yield from self._commit_explicitly(txn, commit_ts))

    def _handle_first_replies(
        self, txn: CommitState, routes: Sequence[KeyRoute], replies: Sequence[Any]
    ) -> tuple[Coro[Any], ...]:
        """The C_k that first copies brought, and flows that go on where one was answered in another way."""
        rest = []
        for (descriptor, node, some), reply in zip(routes, replies, strict=True):
            if type(reply) is PrewriteResponse:
                txn.key_commit_ts.update(zip(txn.keys[some], reply.key_commit_ts, strict=True))
                continue
            if reply is None or type(reply) in ROUTING_ERRORS:
                txn.ambiguous = txn.ambiguous or reply is None
                self._router.record_failure(descriptor, node, reply)
                reply = MOVED
            rest.append(self._prewrite_batch(txn, txn.writes[some], reply))
        return tuple(rest)

    def _prewrite_batch(self, txn: CommitState, writes: PrewriteItems, reply: Any = None) -> Coro[None]:
        """One message, sent again until it is answered for good (F1, F2); cut anew when the range has been.

        `reply` is that to a first copy, if one was sent.
        """
        router, min_commit_ts, result = self._router, txn.start_ts, None
        rpc_timeout = batch_timeout(len(txn.keys))
        while txn.failure is None:
            if reply is None:
                message, left = txn.prewrite(writes, min_commit_ts), txn.deadline - router.now()
                result = yield from router.call(
                    writes[0][0], message, left, result=result, follow_range_change=False, rpc_timeout=rpc_timeout
                )
                reply = result.reply or AmbiguousCommit()  # silence to the end
                txn.ambiguous = txn.ambiguous or result.ambiguous > 0
            match reply:
                case PrewriteResponse(key_commit_ts):
                    for (key, _, _), commit_ts in zip(writes, key_commit_ts, strict=True):
                        txn.key_commit_ts[key] = commit_ts
                    return
                case TimestampPushed():
                    # again: where a client has made up times, no tick is ever late enough
                    if min_commit_ts > txn.start_ts:
                        yield Sleep(RETRY_DELAY_SECONDS_MIN)
                    min_commit_ts = (yield from router.get_timestamps()) or min_commit_ts
                case Locked(intent):
                    if (yield from self._should_abort(txn, intent)):
                        txn.fail(reply)
                case DiskFull(_, True) if len(writes) > 1:
                    yield from self._prewrite_batch(txn, writes[: len(writes) // 2])
                    yield from self._prewrite_batch(txn, writes[len(writes) // 2 :])
                    return
                case _ if reply is MOVED:
                    yield from run_in_batches(router, writes, write_key, write_size, partial(self._prewrite_batch, txn))
                    return
                case _:  # Conflict, IsAborted, TooOld, DiskFull, or silence
                    txn.fail(reply)
            reply = None

    def _should_abort(self, txn: CommitState, intent: Intent) -> Coro[bool]:
        """C6: the range has waited, for an older attempt no longer than the grace.

        One whose fate is certain waits for nobody: it only takes its time to be settled.
        """
        if self._router.now() >= txn.deadline:
            return True
        if (intent.priority, intent.txn_id) > (txn.priority, txn.txn_id):
            return False
        if intent.txn_id not in self._resolving:
            query = CheckTxnStatus(intent.primary, intent.txn_id, intent.start_ts, 0.0)
            result = yield from self._router.call(intent.primary, query, RPC_TIMEOUT_SECONDS)
            if type(result.reply) is not TxnStatusResponse or result.reply.commit_ts is None:
                return True
        return False

    def _commit_explicitly(self, txn: CommitState, commit_ts: int) -> Coro[Any]:
        """C5: the check of V outside W at C, then the verdict, which is the commit."""
        refreshed = yield from self._refresh(txn, commit_ts)
        if type(refreshed) is ReadConflict:
            yield Spawn(self._clean_up_aborted(txn))
            return refreshed
        if type(refreshed) is not Done:
            return (yield from self._abort(txn))
        return (yield from self._finalize(txn, commit_ts))

    def _refresh(self, txn: CommitState, commit_ts: int) -> Coro[Any]:
        """Done, or the first thing that speaks against it."""
        reads = sorted(txn.reads.difference(txn.keys))
        batches = yield from self._router.batch_by_range(reads, bytes, unit_size, REFRESH_KEYS_MAX)
        coroutines = [self._refresh_keys(txn, commit_ts, each) for each in batches]
        coroutines += [self._refresh_span(txn, commit_ts, start, end) for start, end in txn.spans]
        for index in range(0, len(coroutines), REFRESH_CONCURRENCY):
            replies = yield from Gather(tuple(coroutines[index : index + REFRESH_CONCURRENCY]))
            for reply in replies:
                if type(reply) is not Done:
                    return reply
        return Done()

    def _refresh_keys(self, txn: CommitState, commit_ts: int, keys: tuple[bytes, ...]) -> Coro[Any]:
        message = Refresh(txn.txn_id, txn.start_ts, txn.priority, commit_ts, keys, ())
        reply = yield from self._send_refresh(txn, keys[0], message)
        if reply is not MOVED:
            return reply
        batches = yield from self._router.batch_by_range(keys, bytes, unit_size, REFRESH_KEYS_MAX)
        replies = yield from Gather(tuple(self._refresh_keys(txn, commit_ts, each) for each in batches))
        return next((each for each in replies if type(each) is not Done), Done())

    def _refresh_span(self, txn: CommitState, commit_ts: int, start: bytes, end: bytes) -> Coro[Any]:
        """Range by range, and a part at a time."""
        router = self._router
        while start < end:
            descriptor = router.range_cache.find(start)
            if descriptor is None:
                descriptor = yield from router.locate(start, txn.deadline - router.now())
            if descriptor is None:
                return None
            last = min(end, descriptor.end)
            message = Refresh(txn.txn_id, txn.start_ts, txn.priority, commit_ts, (), ((start, last),))
            reply = yield from self._send_refresh(txn, start, message)
            if type(reply) is Done:
                start = last
            elif type(reply) is RefreshResume:
                start = reply.resume_key
            elif reply is not MOVED:
                return reply
        return Done()

    def _send_refresh(self, txn: CommitState, key: bytes, message: Refresh) -> Coro[Any]:
        router = self._router
        while True:
            left = txn.deadline - router.now()
            result = yield from router.call(key, message, left, follow_range_change=False)
            reply = result.reply
            if type(reply) is not Locked or (yield from self._should_abort(txn, reply.intent)):
                return reply

    # -- the end -----------------------------------------------------------------------------------------------------

    def _abort(self, txn: CommitState) -> Coro[Any]:
        """F3: from here on only the verdict's reply is believed."""
        return (yield from self._finalize(txn, 0))

    def _finalize(self, txn: CommitState, commit_ts: int) -> Coro[Any]:
        """Write the verdict (0: aborted), tell what then stands, and settle behind the caller's back."""
        final_ts = yield from self._write_txn_record(txn, commit_ts, explicit=commit_ts > 0)
        if final_ts is None:
            return AmbiguousCommit()
        if self._enqueue_resolution(txn, final_ts):
            yield Spawn(self._resolve_worker())
        return Committed(final_ts) if final_ts else TxnAborted()

    def _write_txn_record(
        self, txn: CommitState | FinalizedTxn, commit_ts: int, explicit: bool = False
    ) -> Coro[int | None]:
        primary = txn.keys[0]
        message = PutTxnRecord(primary, txn.txn_id, txn.start_ts, commit_ts, explicit)
        result = yield from self._router.call(primary, message, RESOLVE_TIMEOUT_SECONDS)
        return result.reply.commit_ts if type(result.reply) is TxnRecordResponse else None

    def _finalize_large(self, txn: CommitState, commit_ts: int) -> Coro[None]:
        """After C4. It needs no verdict, but whoever meets an intent would look at all keys to learn its fate."""
        self._resolving.add(txn.txn_id)
        yield from self._write_txn_record(txn, commit_ts)
        if self._enqueue_resolution(txn, commit_ts):
            yield from self._resolve_worker()

    def _clean_up_aborted(self, txn: CommitState) -> Coro[None]:
        """After a reply that is for ever: the verdict aborted, and the intents go.

        It is committed only where a client has used an id twice: then nothing here is ours.
        """
        final_ts = yield from self._write_txn_record(txn, 0)
        if final_ts == 0 and self._enqueue_resolution(txn, final_ts):
            yield from self._resolve_worker()

    def _enqueue_resolution(self, txn: CommitState, commit_ts: int) -> bool:
        """It is to be settled; whether somebody has to begin with that, since too few are at it."""
        self._resolving.add(txn.txn_id)
        self._resolve_queue.append((FinalizedTxn(txn.keys, txn.txn_id, txn.start_ts, commit_ts), RESOLVE_ATTEMPTS))
        return self._resolve_workers < RESOLVE_WORKERS_MAX

    def _resolve_worker(self) -> Coro[None]:
        """Behind the callers' backs: what is decided is settled, together where many come at once.

        Where a range of W is away only we know that all intents were there (C4): the verdict tells whoever meets one.
        """
        self._resolve_workers += 1
        while self._resolve_queue:
            some, self._resolve_queue = (
                self._resolve_queue[:RESOLVE_BATCH_TXNS],
                self._resolve_queue[RESOLVE_BATCH_TXNS:],
            )
            left = {each.txn_id for each in (yield from self._resolver.resolve_all([each for each, _ in some]))}
            again = [(each, tries - 1) for each, tries in some if each.txn_id in left and tries > 1]
            for each, tries in again:
                if each.commit_ts and tries == RESOLVE_ATTEMPTS - 1:
                    yield Spawn(self._write_txn_record(each, each.commit_ts))
            self._resolving.difference_update([each.txn_id for each, _ in some])
            self._resolving.update([each.txn_id for each, _ in again])
            self._resolve_queue += again
        self._resolve_workers -= 1
