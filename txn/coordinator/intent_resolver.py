"""Intent resolution and transaction status recovery (rules X1 to X5).

Any node or client may run these coroutines, concurrently and repeatedly (rule X5). The liveness timeout is measured on
the waiter's own clock, so no two clocks are compared.

    State of the transaction                       Action
    the primary has a record or a version          resolve the intent accordingly (X1)
    every key has an intent, implicit commit       write a committed record at the highest timestamp (X2)
    every key has an intent, refresh required      wait for the liveness timeout, write an aborted record (X3)
    a key has no intent                            wait, write a rollback record on that key, then abort (X3)
    the primary has no intent                      the same, with the primary as the missing key (X4)
    the primary's range was given up               remove the intent (LR6)
    another key's range was given up               commit if a key has a version, otherwise wait and abort (LR6)
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from operator import itemgetter
from typing import Any

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Done
from argosy.ranges.base.messages import Intent
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, Router
from argosy.txn.coordinator.large_resolver import LargeTxnResolver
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
lazy from argosy.ranges.routing.fanout import KEY_COST_BYTES, batch_timeout, for_keys
lazy from argosy.txn.evaluation.entry_bytes import TOO_MANY_BYTES
lazy from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents, RollbackKey

STATUS_TIMEOUT_SECONDS = 15.0  # for determining one transaction's status; a waiter then starts over
RESOLVE_TIMEOUT_SECONDS = 5.0  # for one request of the resolver; longer than an election
RESOLVE_RETRY_SECONDS = 0.1  # the pause after an attempt that resolved nothing
RESOLVE_POLL_SECONDS = 0.02  # how often to check whether another coroutine has finished with a transaction
QUERY_INTENT_CONCURRENCY = 512  # keys of the write set that are queried at once
KEYS_PER_LIVENESS_PERIOD = 30_000  # The owner gets one more liveness timeout for each this many keys that it writes.
# A write set larger than this is resolved as a whole. In a smaller one, the other intents are left to their owner or to
# the requests that meet them.
EAGER_RESOLVE_THRESHOLD = 16
ONE_ROUND_KEYS_MAX = 64  # The intents of a write set up to this size are all resolved at once.
# How many transactions to remember that had an intent left after their primary intent, which lists the write set, was
# gone.
ORPHANS_MAX = 64


@dataclass(frozen=True, slots=True)
class FinalizedTxn:
    """A transaction with a final outcome. `commit_ts` is 0 if it aborted. `keys` is the known part of its write set."""

    keys: tuple[bytes, ...]
    txn_id: bytes
    start_ts: int
    commit_ts: int


ResolveItem = tuple[bytes, FinalizedTxn]  # a key to resolve, and the transaction that wrote it


@dataclass(frozen=True, slots=True)
class _WriteSetStatus:
    """The lowest written key with neither an intent nor a version (or None), and the keys' highest timestamp."""

    missing_key: bytes | None
    commit_ts: int
    is_known: bool = True  # False if a key's range was given up, and no other key proves a commit


def _item_size(item: ResolveItem) -> int:
    return len(item[0]) + KEY_COST_BYTES


class IntentResolver:
    """A resolver of other transactions' intents. `liveness_timeout` affects only latency, not safety (rule X3).

    1. `_in_progress` holds the transactions that a coroutine is resolving here. Others that meet an intent of the same
       transaction wait for that coroutine, which may query and resolve 100,000 keys.
    2. `_orphans` holds recent transactions whose intent was met when their write set was unknown. One such intent
       usually means that its owner was just finishing. A second one triggers a scan for more.
    """

    def __init__(self, router: Router, liveness_timeout: float = TXN_LIVENESS_SECONDS) -> None:
        self._router = router
        self._liveness_timeout = liveness_timeout
        self._in_progress: set[bytes] = set()
        self._orphans: deque[bytes] = deque(maxlen=ORPHANS_MAX)
        self.large = LargeTxnResolver(router, self._resolve_keys, liveness_timeout)

    def resolve(self, intent: Intent) -> Coro[None]:
        """Commit or remove an intent. Returns without doing so if a range does not respond.

        For a large write set, this then resolves the other intents too, while the waiting request proceeds. A scan
        would otherwise stop at each of them in turn.
        """
        if intent.is_large:
            yield from self.large.resolve(intent)
            return
        txn_id = intent.txn_id
        while txn_id in self._in_progress:
            yield Sleep(RESOLVE_POLL_SECONDS)
        self._in_progress.add(txn_id)
        try:
            aborted = FinalizedTxn((), txn_id, intent.start_ts, 0)
            txn = yield from self.finalize_txn(
                intent.primary, txn_id, intent.start_ts, self._liveness_timeout, if_forgotten=aborted
            )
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
        yield Sleep(RESOLVE_RETRY_SECONDS)  # Without a pause, the waiting request would retry in a tight loop.

    def _resolve_orphans(self, key: bytes, txn: FinalizedTxn) -> Coro[None]:
        """Resolve the transaction's other intents in this range from `key` on, until a page contains none."""
        start: bytes | None = key
        while start is not None:
            reply = yield from self._call(start, ScanIntents(start, INTENT_SCAN_KEYS_MAX, txn.start_ts))
            intents = reply.intents if type(reply) is ScanIntentsResponse else ()
            keys = tuple([each.key for each in intents if each.txn_id == txn.txn_id])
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
        if_forgotten: FinalizedTxn | None = None,
    ) -> Coro[FinalizedTxn | None]:
        """Return the final outcome that the primary's range stores, writing the transaction record if necessary.

        It includes the write set if the primary's intent still exists. Returns None if a range did not respond within
        about `timeout`, and `if_forgotten` if the record may be gone (rules F5 and LR6).
        """
        router, started_at = self._router, self._router.now()
        wait = min(WAIT_DIE_GRACE_SECONDS, liveness_timeout)  # A live owner usually finishes without help.
        while (remaining := started_at + timeout - router.now()) > 0:
            query = CheckTxnStatus(primary, txn_id, start_ts, wait)
            status = yield from self._call(primary, query, remaining, RPC_TIMEOUT_SECONDS + wait)
            if type(status) is not TxnStatusResponse:
                return if_forgotten if type(status) is StartTsTooOld else None
            intent = status.intent
            txn = FinalizedTxn(() if intent is None else intent.write_keys, txn_id, start_ts, status.commit_ts or 0)
            if status.commit_ts is not None:
                return txn
            # A large transaction gets more time.
            deadline = started_at + liveness_timeout * (1 + len(txn.keys) // KEYS_PER_LIVENESS_PERIOD)
            wait_left = min(liveness_timeout, TXN_LIVENESS_SECONDS_MAX, max(0.0, deadline - router.now()))
            if wait_left > 0 and len(txn.keys) > QUERY_INTENT_CONCURRENCY:
                wait = wait_left  # The owner will write a record sooner than all keys can be queried.
                continue
            write_set = _WriteSetStatus(primary, 0) if intent is None else (yield from self._query_write_set(intent))
            if write_set is None:
                return None
            implicit = intent is not None and (intent.reads_in_write_set or write_set.commit_ts == start_ts)
            if write_set.missing_key is None and implicit and write_set.is_known:  # It has committed (rule X2).
                return (yield from self._write_txn_record(primary, replace(txn, commit_ts=write_set.commit_ts)))
            if wait_left > 0:
                wait = wait_left
                continue
            if write_set.missing_key is None:  # Only the owner could have committed it explicitly (rule X3).
                return (yield from self._write_txn_record(primary, txn))
            # Prevent the missing prewrite (rule X3, or X4 for the primary).
            rollback = RollbackKey(write_set.missing_key, txn_id, start_ts, write_set.missing_key == primary)
            reply = yield from self._call(write_set.missing_key, rollback)
            if type(reply) is RolledBack:
                return (yield from self._write_txn_record(primary, txn))
            if type(reply) is not RollbackRefused:  # A refusal means that the intent has arrived, so check again.
                return None
        return None

    def resolve_all(self, txns: Sequence[FinalizedTxn]) -> Coro[list[FinalizedTxn]]:
        """Resolve the intents of several transactions, batched by range. Returns the transactions that failed.

        The primary of a large transaction, which is its first key, is resolved after all others. Until then, its intent
        tells a resolver which keys remain (rule X6).
        """
        large = [each for each in txns if len(each.keys) > ONE_ROUND_KEYS_MAX]
        items = [(key, each) for each in txns for key in each.keys[len(each.keys) > ONE_ROUND_KEYS_MAX :]]
        failed = set((yield from self._resolve_items(items)))
        if primaries := [(each.keys[0], each) for each in large if each.txn_id not in failed]:
            failed.update((yield from self._resolve_items(primaries)))
        return [each for each in txns if each.txn_id in failed]

    def _resolve_keys(self, keys: tuple[bytes, ...], txn_id: bytes, start_ts: int, commit_ts: int) -> Coro[bool]:
        """Resolve some intents of one transaction in one round, and return whether that succeeded."""
        txn = FinalizedTxn((), txn_id, start_ts, commit_ts)
        return not (yield from self._resolve_items([(key, txn) for key in keys]))

    def _resolve_items(self, items: list[ResolveItem]) -> Coro[list[bytes]]:
        """Resolve the items, and return the ids of the transactions for which that failed."""
        items.sort(key=itemgetter(0))
        resolve_batch = partial(self._resolve_batch, rpc_timeout=batch_timeout(len(items)))
        failed = yield from for_keys(self._router, items, itemgetter(0), _item_size, resolve_batch)
        return [txn_id for each in failed for txn_id in each]

    def _resolve_batch(self, items: Sequence[ResolveItem], rpc_timeout: float) -> Coro[list[bytes]]:
        """Resolve the items with one request, and return the ids of the transactions for which that failed.

        The batch is halved recursively after a split, on a full disk, for large values, or if the safe point rejects
        one of its transactions. `rpc_timeout` also covers the sibling batches, which may be ahead of it in the range.
        """
        keys, commit_timestamps = tuple([key for key, _ in items]), tuple([each.commit_ts for _, each in items])
        start_timestamps = [each.start_ts for _, each in items]
        message = ResolveIntents(
            keys, b"".join([each.txn_id for _, each in items]), commit_timestamps, min(start_timestamps)
        )
        is_single, timeout = len(items) == 1, RESOLVE_TIMEOUT_SECONDS + rpc_timeout
        result = yield from self._router.call(
            items[0][0], message, timeout, follow_range_change=is_single, rpc_timeout=rpc_timeout
        )
        if type(result.reply) is Done:
            return []
        if (type(result.reply) is DiskFull or result.reply == TOO_MANY_BYTES) and not is_single:
            first = yield from self._resolve_batch(items[: len(items) // 2], rpc_timeout)
            return first + (yield from self._resolve_batch(items[len(items) // 2 :], rpc_timeout))
        if result.reply is MOVED or (
            type(result.reply) is StartTsTooOld and max(start_timestamps) > min(start_timestamps)
        ):
            halves = items[: len(items) // 2], items[len(items) // 2 :]
            failed = yield from Gather(tuple(self._resolve_batch(each, rpc_timeout) for each in halves))
            return [txn_id for each in failed for txn_id in each]
        return [each.txn_id for _, each in items]

    def _query_write_set(self, intent: Intent) -> Coro[_WriteSetStatus | None]:
        """Query every key of the primary intent's write set (rule X2). Returns None if a query fails."""
        commit_ts, keys = intent.commit_ts, [key for key in intent.write_keys if key != intent.primary]
        has_lost_key = has_version = False
        for index in range(0, len(keys), QUERY_INTENT_CONCURRENCY):
            batch = keys[index : index + QUERY_INTENT_CONCURRENCY]
            replies = yield from Gather(
                tuple(self._call(key, QueryIntent(key, intent.txn_id, intent.start_ts)) for key in batch)
            )
            for key, reply in zip(batch, replies, strict=True):
                if type(reply) is StartTsTooOld:
                    has_lost_key = True
                    continue
                if type(reply) is not QueryIntentResponse:
                    return None
                if not reply.commit_ts:
                    return _WriteSetStatus(key, 0)
                commit_ts = max(commit_ts, reply.commit_ts)
                has_version = has_version or not reply.is_intent
            yield Sleep(0.0)  # End the step, because local ranges answer without yielding to the event loop.
        return _WriteSetStatus(None, commit_ts, is_known=has_version or not has_lost_key)

    def _write_txn_record(self, primary: bytes, txn: FinalizedTxn) -> Coro[FinalizedTxn | None]:
        """Propose a transaction record, and return the outcome that is actually stored, or None on failure."""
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
