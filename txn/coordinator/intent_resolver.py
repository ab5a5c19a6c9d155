"""Settling somebody's intent (X1 to X5), and learning what became of an attempt.

Owns `Settling`: flows that any node or client may run, many at once, again and again (X5). The waiter's own clock
counts the owner's patience; no two clocks are compared. Does not own an attempt that is being carried out
(txn/coordinator/coordinator.py) nor the commands (txn/requests/resolve.py). Read next: txn/coordinator/coordinator.py.

    X1 ask the primary's range for the verdict ── there ──▶ it is final: settle
       none, intent stands ─▶ X2 ask every key of W ── all there, implicit ──▶ write committed(max C_k)
                                 │ one missing              │ all there, explicit
                                 ▼                          ▼
                              X3 patience; bar the key   X3 patience; write aborted
       none, no intent ────▶ X4 the same, the primary being the missing key
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Done
from argosy.ranges.base.messages import Intent
from argosy.ranges.routing.batching import KEY_COST_BYTES, batch_timeout, run_in_batches
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, Router
from argosy.txn.protocol.config import (
    INTENT_SCAN_KEYS_MAX,
    TXN_LIVENESS_SECONDS,
    TXN_LIVENESS_SECONDS_MAX,
    WAIT_DIE_GRACE_SECONDS,
)
from argosy.txn.protocol.replies import (
    QueryIntentResponse,
    RollbackRefused,
    RolledBack,
    ScanIntentsResponse,
    StartTsTooOld,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.requests.read import CheckTxnStatus, QueryIntent, ScanIntents
from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents, RollbackKey

STATUS_TIMEOUT_SECONDS = 15.0  # for learning one attempt's fate; who waits longer begins again at the first rule
RESOLVE_TIMEOUT_SECONDS = 5.0  # for one message of a settler; longer than an election
RESOLVE_RETRY_SECONDS = 0.1  # after a try that settled nothing
RESOLVE_POLL_SECONDS = 0.02  # between two looks whether another flow is done with an attempt
QUERY_INTENT_CONCURRENCY = 512  # keys of W asked at the same time
KEYS_PER_LIVENESS_PERIOD = 30_000  # of W: for each so many the owner is given his time once more
EAGER_RESOLVE_THRESHOLD = 16  # of W: the others are left to their owner, and if he died to whoever meets them
ORPHANS_MAX = 64  # attempts remembered of which an intent was met after the one that names W had gone


@dataclass(frozen=True, slots=True)
class FinalizedTxn:
    """An attempt whose fate is certain: C, or 0 for aborted. `keys` are W, or what is known of it."""

    keys: tuple[bytes, ...]
    txn_id: bytes
    start_ts: int
    commit_ts: int


ResolveItem = tuple[bytes, FinalizedTxn]  # a key that is to be settled, and by which attempt


@dataclass(frozen=True, slots=True)
class _WriteSetStatus:
    """X2: the least key of W that has neither intent nor version (None: all have), and the largest C_k."""

    missing_key: bytes | None
    commit_ts: int


def _item_key(item: ResolveItem) -> bytes:
    return item[0]


def _item_size(item: ResolveItem) -> int:
    return len(item[0]) + KEY_COST_BYTES


class IntentResolver:
    """Settles through a router. `patience` is X3's: time, not safety.

    1. `_met` are the attempts for which a flow is at work here. Others that have met one of their intents wait for it:
       it may learn the fate of 100,000 keys, and settle them all.
    2. `_orphans` are the last attempts of which an intent was met here while nobody could name their W. Where it is the
       only one its owner is just done; who meets another one looks for more of them.
    """

    def __init__(self, router: Router, liveness_timeout: float = TXN_LIVENESS_SECONDS) -> None:
        self._router = router
        self._liveness_timeout = liveness_timeout
        self._in_progress: set[bytes] = set()
        self._orphans: deque[bytes] = deque(maxlen=ORPHANS_MAX)

    def resolve(self, intent: Intent) -> Coro[None]:
        """Turn the intent into a version, or remove it; ends without having done so where nobody answers.

        Then the others of a large W, while whoever waits for this one goes on: a scan would meet one after the other.
        """
        txn_id = intent.txn_id
        while txn_id in self._in_progress:
            yield Sleep(RESOLVE_POLL_SECONDS)
        self._in_progress.add(txn_id)
        try:
            txn = yield from self.finalize_txn(intent.primary, txn_id, intent.start_ts, self._liveness_timeout)
            if txn is not None and not (yield from self.resolve_all([replace(txn, keys=(intent.key,))])):
                if len(txn.keys) > EAGER_RESOLVE_THRESHOLD:
                    yield from self.resolve_all([txn])
                elif txn_id in self._orphans:
                    yield from self._resolve_orphans(intent.key, txn)
                elif not txn.keys:
                    self._orphans.append(txn_id)
                return
        finally:
            self._in_progress.discard(txn_id)
        yield Sleep(RESOLVE_RETRY_SECONDS)  # who waits for this would begin at once again, and again

    def _resolve_orphans(self, key: bytes, txn: FinalizedTxn) -> Coro[None]:
        """Settle what else of the attempt stands in this range from the key on, as long as there is some."""
        start: bytes | None = key
        while start is not None:
            reply = yield from self._call(start, ScanIntents(start, INTENT_SCAN_KEYS_MAX, txn.start_ts))
            found = reply.intents if type(reply) is ScanIntentsResponse else ()
            keys = tuple([each.key for each in found if each.txn_id == txn.txn_id])
            if not keys or (yield from self.resolve_all([replace(txn, keys=keys)])):
                return
            start = reply.resume_key

    def finalize_txn(
        self,
        primary: bytes,
        txn_id: bytes,
        start_ts: int,
        liveness_timeout: float = TXN_LIVENESS_SECONDS,
        timeout: float = STATUS_TIMEOUT_SECONDS,
    ) -> Coro[FinalizedTxn | None]:
        """The attempt that began at `start` with its final verdict, written here if need be, and W while the primary's
        intent stands.

        None: somebody did not answer in about `seconds`, or the verdict was collected (F5). Nothing but a verdict is
        ever believed.
        """
        router, started_at = self._router, self._router.now()
        wait = min(WAIT_DIE_GRACE_SECONDS, liveness_timeout)  # an owner at work mostly needs no help
        while (remaining := started_at + timeout - router.now()) > 0:
            query = CheckTxnStatus(primary, txn_id, start_ts, wait)
            status = yield from self._call(primary, query, remaining, RPC_TIMEOUT_SECONDS + wait)
            if type(status) is not TxnStatusResponse:
                return None
            txn = FinalizedTxn(
                () if status.intent is None else status.intent.write_keys, txn_id, start_ts, status.commit_ts or 0
            )
            if status.commit_ts is not None:
                return txn
            # many keys take long
            deadline = started_at + liveness_timeout * (1 + len(txn.keys) // KEYS_PER_LIVENESS_PERIOD)
            patient = min(liveness_timeout, TXN_LIVENESS_SECONDS_MAX, max(0.0, deadline - router.now()))
            if patient > 0 and len(txn.keys) > QUERY_INTENT_CONCURRENCY:
                wait = patient  # its owner writes a verdict sooner than all of them are looked at
                continue
            seen = (
                _WriteSetStatus(primary, 0)
                if status.intent is None
                else (yield from self._query_write_set(status.intent))
            )
            if seen is None:
                return None
            implicit = status.intent is not None and (status.intent.reads_in_write_set or seen.commit_ts == start_ts)
            if seen.missing_key is None and implicit:  # X2
                return (yield from self._write_txn_record(primary, replace(txn, commit_ts=seen.commit_ts)))
            if patient > 0:
                wait = patient
                continue
            if seen.missing_key is None:  # X3, explicit: only its owner could have committed it
                return (yield from self._write_txn_record(primary, txn))
            # X3; X4 where it is the primary
            rollback = RollbackKey(seen.missing_key, txn_id, start_ts, seen.missing_key == primary)
            reply = yield from self._call(seen.missing_key, rollback)
            if type(reply) is RolledBack:
                return (yield from self._write_txn_record(primary, txn))
            if type(reply) is not RollbackRefused:
                return None
            # It has come meanwhile: look again.
        return None

    def resolve_all(self, txns: Sequence[FinalizedTxn]) -> Coro[list[FinalizedTxn]]:
        """Settle the keys of attempts, one message a range for all of them; those of which somebody did not answer.

        The primary is the least key, so it goes last, after all others of its attempt are done (X4).
        """
        others = [(key, each) for each in txns for key in each.keys[1:]]
        failed = set((yield from self._resolve_items(others)) if others else ())
        primaries = [(each.keys[0], each) for each in txns if each.txn_id not in failed]
        failed.update((yield from self._resolve_items(primaries)))
        return [each for each in txns if each.txn_id in failed]

    def _resolve_items(self, items: list[ResolveItem]) -> Coro[list[bytes]]:
        """The ids of attempts of which not all of these rows are settled."""
        items.sort(key=_item_key)
        settle = partial(self._resolve_batch, rpc_timeout=batch_timeout(len(items)))
        failed = yield from run_in_batches(self._router, items, _item_key, _item_size, settle)
        return [txn_id for each in failed for txn_id in each]

    def _resolve_batch(self, items: Sequence[ResolveItem], rpc_timeout: float) -> Coro[list[bytes]]:
        """One message; after a split, or where the safe point refuses one of them, one for each half, and so on.

        `patience` is for all that goes with it, which may come before it in the same range.
        """
        keys, commits = tuple([key for key, _ in items]), tuple([each.commit_ts for _, each in items])
        starts = [each.start_ts for _, each in items]
        message = ResolveIntents(keys, b"".join([each.txn_id for _, each in items]), commits, min(starts))
        alone, timeout = len(items) == 1, RESOLVE_TIMEOUT_SECONDS + rpc_timeout
        result = yield from self._router.call(
            items[0][0], message, timeout, follow_range_change=alone, rpc_timeout=rpc_timeout
        )
        if type(result.reply) is Done:
            return []
        if type(result.reply) is DiskFull and not alone:
            first = yield from self._resolve_batch(items[: len(items) // 2], rpc_timeout)
            return first + (yield from self._resolve_batch(items[len(items) // 2 :], rpc_timeout))
        if result.reply is MOVED or (type(result.reply) is StartTsTooOld and max(starts) > min(starts)):
            halves = items[: len(items) // 2], items[len(items) // 2 :]
            failed = yield from Gather(tuple(self._resolve_batch(each, rpc_timeout) for each in halves))
            return [txn_id for each in failed for txn_id in each]
        return [each.txn_id for _, each in items]

    def _query_write_set(self, intent: Intent) -> Coro[_WriteSetStatus | None]:
        """X2's look at every key of W."""
        commit_ts, keys = intent.commit_ts, [key for key in intent.write_keys if key != intent.primary]
        for index in range(0, len(keys), QUERY_INTENT_CONCURRENCY):
            batch = keys[index : index + QUERY_INTENT_CONCURRENCY]
            replies = yield from Gather(
                tuple(self._call(key, QueryIntent(key, intent.txn_id, intent.start_ts)) for key in batch)
            )
            for key, reply in zip(batch, replies, strict=True):
                if type(reply) is not QueryIntentResponse:
                    return None
                if not reply.commit_ts:
                    return _WriteSetStatus(key, 0)
                commit_ts = max(commit_ts, reply.commit_ts)
            yield Sleep(0.0)  # where all is known here, it is answered at once: so many are enough for a step
        return _WriteSetStatus(None, commit_ts)

    def _write_txn_record(self, primary: bytes, txn: FinalizedTxn) -> Coro[FinalizedTxn | None]:
        """Write a verdict through the log, and believe only what then stands."""
        reply = yield from self._call(primary, PutTxnRecord(primary, txn.txn_id, txn.start_ts, txn.commit_ts, False))
        return replace(txn, commit_ts=reply.commit_ts) if type(reply) is TxnRecordResponse else None

    def _call(
        self,
        key: bytes,
        message: Any,
        timeout: float = RESOLVE_TIMEOUT_SECONDS,
        rpc_timeout: float = RPC_TIMEOUT_SECONDS,
    ) -> Coro[Any]:
        result = yield from self._router.call(key, message, timeout, rpc_timeout=rpc_timeout)
        return result.reply
