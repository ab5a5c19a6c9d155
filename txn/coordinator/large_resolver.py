"""The work of nodes for large transactions: pushing them, waiting for them, and resolving their intents (B3 to B7)."""

from collections.abc import Callable
from typing import Final

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import MAX_KEY
from argosy.ranges.base.messages import Intent
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.ranges.state.large_txns import NEVER, CommitBound, LargeTxnAgent
from argosy.txn.protocol.config import HEARTBEAT_SECONDS, SEAL_SECONDS_MAX
from argosy.txn.protocol.replies import StartTsTooOld
lazy from argosy.txn.requests.large import AwaitLargeTxn, EndLargeTxn, FindIntents, IntentKeys, LargeTxnStatus, PushTxn
lazy from argosy.txn.requests.resolve import PutTxnRecord

CALL_SECONDS: Final = 5.0  # for one request; longer than an election
WAIT_SECONDS: Final = 1.0  # of one query for the outcome
RETRY_SECONDS: Final = 0.1
FAILURES_MAX: Final = 20  # After so many in a row, the intents are left to the next request that meets one, or to GC.
FINISHING_TXNS_MAX: Final = 256  # per node
LIVENESS_FACTOR: Final = 2  # An abort loses minutes of work, so the owner gets this many liveness timeouts.

# Resolves the intents on some keys, given the transaction's id, start_ts and outcome. Returns whether it succeeded.
ResolveKeys = Callable[[tuple[bytes, ...], bytes, int, int], Coro[bool]]


class LargeTxnResolver(LargeTxnAgent):
    """A resolver of the intents of large transactions. `_finishing` holds the ids for which `finish` is running."""

    def __init__(self, router: Router, resolve_keys: ResolveKeys, liveness_timeout: float) -> None:
        self._router, self._resolve_keys = router, resolve_keys
        self._silence_seconds = LIVENESS_FACTOR * liveness_timeout
        self._finishing: set[bytes] = set()

    def push(self, intent: Intent, read_ts: int) -> Coro[CommitBound | None]:
        """Return a bound that lets a read at `read_ts` pass the intent, or None if the primary did not answer."""
        status = yield from self._call(intent.primary, PushTxn(intent.primary, intent.txn_id, intent.start_ts))
        if type(status) is StartTsTooOld and (yield from self._remove_orphans(intent)):
            return None
        if type(status) is not LargeTxnStatus:
            yield Sleep(RETRY_SECONDS)
            return None
        if status.commit_ts is not None:
            return (status.commit_ts, True) if status.commit_ts else (NEVER, False)
        if status.pushed_ts < read_ts:  # The reader has forged a future timestamp, and would push in a tight loop.
            yield Sleep(RETRY_SECONDS)
        return status.pushed_ts + 1, False

    def resolve(self, intent: Intent) -> Coro[None]:
        """Wait a while for the outcome, and then resolve the keys that the waiting request needs."""
        txn_id, start_ts, keys = intent.txn_id, intent.start_ts, intent.write_keys or (intent.key,)
        status = yield from self._await_outcome(intent.primary, txn_id, start_ts, wants_spans=False)
        if type(status) is StartTsTooOld and (yield from self._remove_orphans(intent)):
            return
        commit_ts = status.commit_ts if type(status) is LargeTxnStatus else None
        if commit_ts is None or not (yield from self._resolve_keys(keys, txn_id, start_ts, commit_ts)):
            yield Sleep(RETRY_SECONDS)

    def _remove_orphans(self, first: Intent) -> Coro[bool]:
        """Remove a page of the intents whose primary was given up (rule LR6), and return whether that succeeded."""
        page = yield from self._call(first.key, FindIntents(first.txn_id, first.key, MAX_KEY))
        return type(page) is IntentKeys and (yield from self._resolve_keys(page.keys, first.txn_id, first.start_ts, 0))

    def finish(self, primary: bytes, txn_id: bytes, start_ts: int) -> Coro[None]:
        """Wait for the transaction's outcome, abort it if its owner falls silent, and resolve all its intents."""
        if txn_id in self._finishing or len(self._finishing) >= FINISHING_TXNS_MAX:
            return
        self._finishing.add(txn_id)
        try:
            failures = 0
            while failures < FAILURES_MAX:
                status = yield from self._await_outcome(primary, txn_id, start_ts, wants_spans=True)
                if type(status) is StartTsTooOld:
                    return
                failures = 0 if type(status) is LargeTxnStatus else failures + 1
                if type(status) is LargeTxnStatus and status.commit_ts is not None:
                    if (yield from self.sweep(txn_id, start_ts, status.commit_ts, status.spans)):
                        yield from self._call(primary, EndLargeTxn(primary, txn_id, start_ts))
                    return
        finally:
            self._finishing.discard(txn_id)

    def _await_outcome(self, primary: bytes, txn_id: bytes, start_ts: int, wants_spans: bool) -> Coro[object]:
        """Return the reply to one query for the outcome. A transaction whose owner is silent is aborted (rule B6)."""
        wait = min(WAIT_SECONDS, self._silence_seconds)
        status = yield from self._call(primary, AwaitLargeTxn(primary, txn_id, start_ts, wait, wants_spans))
        if type(status) is LargeTxnStatus and status.idle_seconds > self._silence_seconds:
            yield from self._call(primary, PutTxnRecord(primary, txn_id, start_ts, 0, False))
            return (yield from self._call(primary, AwaitLargeTxn(primary, txn_id, start_ts, 0.0, wants_spans)))
        return status

    def sweep(self, txn_id: bytes, start_ts: int, commit_ts: int, spans: tuple[tuple[bytes, bytes], ...]) -> Coro[bool]:
        """Resolve the intents in the spans, page by page (rule B7). Returns False if a range stays unavailable."""
        if not commit_ts:  # The owner may write more intents until its next heartbeat is answered.
            yield Sleep(2 * HEARTBEAT_SECONDS)
        failures = 0
        for start, end in spans:
            while start < end:
                page = yield from self._call(start, FindIntents(txn_id, start, end))
                if type(page) is IntentKeys and (yield from self._resolve_keys(page.keys, txn_id, start_ts, commit_ts)):
                    start, failures = page.resume_key, 0
                elif (failures := failures + 1) == FAILURES_MAX:
                    return False
                yield Sleep(RETRY_SECONDS if failures else 0.0)  # Local ranges answer without ending the step.
        return True

    def _call(self, key: bytes, message: Message) -> Coro[object]:
        rpc_timeout = RPC_TIMEOUT_SECONDS + (WAIT_SECONDS if type(message) is AwaitLargeTxn else 0.0)
        result = yield from self._router.call(key, message, CALL_SECONDS + SEAL_SECONDS_MAX, rpc_timeout=rpc_timeout)
        reply: object = result.reply
        return reply
