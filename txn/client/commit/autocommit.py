"""The client side of autocommit writes: puts, conditional puts and adds (rules C2a and K2 to K4)."""

from collections.abc import Callable
from typing import Any

from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.disk_messages import DiskFull
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router, SendResult
from argosy.txn.client.commit.committer import TxnIdGenerator
from argosy.txn.protocol.counters import COUNTER_MAX, Addition, as_integer
from argosy.txn.protocol.errors import (
    NO_TIMESTAMP_MESSAGE,
    Aborted,
    BadInput,
    OutcomeUnknown,
    RequestRejected,
    Unavailable,
    VersionMismatch,
)
from argosy.txn.protocol.replies import (
    Added,
    Committed,
    ConditionFailed,
    Locked,
    NeedsTransaction,
    OnePhaseRejected,
    ReadResponse,
    StartTsTooOld,
    TxnAborted,
)
from argosy.txn.requests.read import ReadRequest
lazy from argosy.txn.client.commit.outcome import resolve_unknown
lazy from argosy.txn.client.commit.submission import Failed, Next, Submission, failed_by
lazy from argosy.txn.client.errors import contention_error, is_last_chance
lazy from argosy.txn.requests.conditional import Add, ConditionalPut

# A write is sent under a second id if the first had an unknown outcome and turned out not to be applied (rule U3).
CONDITIONAL_TRIES = 2
_FINAL_REPLIES = (Committed, Added, ConditionFailed, NeedsTransaction)


class AutocommitWriter:
    """A sender of single-key writes. Keys are range keys.

    A write gets a new transaction id only when no attempt with the old one can still be applied.
    """

    def __init__(self, router: Router, txn_ids: TxnIdGenerator) -> None:
        self._router = router
        self._txn_ids = txn_ids

    def put_if(self, key: bytes, value: bytes | None, version: int, timeout: float) -> Coro[int]:
        """Write or delete a key if it has `version`, and return the commit timestamp. Raises VersionMismatch."""
        reply = yield from self.write(lambda txn_id, ts: ConditionalPut(txn_id, ts, key, value, version), timeout)
        if type(reply) is ConditionFailed:
            raise VersionMismatch(reply.value, reply.version)
        return int(reply.commit_ts)

    def add(self, key: bytes, addition: Addition, timeout: float) -> Coro[int]:
        """Add to a counter and return its new value. Raises NotACounter or OutOfBounds."""
        amount, bounds = addition.amount, addition.bounds
        reply = yield from self.write(lambda txn_id, ts: Add(txn_id, ts, key, amount, bounds=bounds), timeout)
        if type(reply) is not ConditionFailed:
            return int(reply.total)
        raise addition.refusal(key[1:], reply.value)

    def write(self, make_message: Callable[[bytes, int], Any], timeout: float) -> Coro[Any]:
        """Send a conditional command, and look up its outcome if that is unknown. Returns the final reply."""
        router = self._router
        for _ in range(CONDITIONAL_TRIES):
            if router.is_timestamp_stale and (yield from router.get_timestamps(1, timeout)) is None:
                raise Unavailable(NO_TIMESTAMP_MESSAGE)
            message = make_message(self._txn_ids.next(), router.latest_ts)
            try:
                return (yield from self._send(message, timeout))
            except OutcomeUnknown as error:
                unknown = error
            try:
                commit_ts = yield from resolve_unknown(router, unknown, timeout)
                if commit_ts is not None:
                    reply = yield from self._rebuild_reply(message, commit_ts, timeout)
                    if reply is None:
                        raise unknown
                    return reply
            finally:
                del unknown  # The error's traceback refers to this frame.
        raise Aborted("the write timed out and was rolled back; retry it")

    def _send(self, message: Any, timeout: float) -> Coro[Any]:
        """Try the cached leader with a single Send, and fall back to `send_with_retry`."""
        router, result = self._router, SendResult()
        if (route := router.range_cache.find_leader(message.key)) is not None:
            descriptor, node = route
            reply = yield Send(node, descriptor.group_id, descriptor.range_version, message, RPC_TIMEOUT_SECONDS)
            if type(reply) in _FINAL_REPLIES:
                self._observe(reply)
                return reply
            router.record_failure(descriptor, node, reply)
            result = SendResult(ambiguous=int(reply is None), range_version=descriptor.range_version)
        return (yield from self.send_with_retry(message, result, timeout))

    def send_with_retry(self, message: Any, result: SendResult, timeout: float) -> Coro[Any]:
        """Send an autocommit write until it has a final reply, which is OnePhaseRejected or one of `_FINAL_REPLIES`.

        `result` counts the attempts that the caller has made. Raises Aborted, OutcomeUnknown or Unavailable.
        """
        router = self._router
        submission = Submission(router, message.txn_id, message.key, message.created_ts, timeout, result)
        submission.conflict_key = message.key
        while True:
            try:
                reply = yield from self._send_once(submission, message, timeout)
            except RequestRejected as denial:
                reply = failed_by(denial)
            if type(reply) is Failed:
                try:
                    raise submission.error_for(reply)
                finally:
                    del reply  # The error's traceback refers to this frame.
            if type(reply) is StartTsTooOld:  # The id is below the GC bound (rule F4).
                router.observe_timestamp(reply.request_ts)
                submission.renew(self._txn_ids.next(), router.latest_ts)
                message = message.replace(txn_id=submission.txn_id, created_ts=submission.start_ts)
            elif reply is not Next.SEND:
                self._observe(reply)
                return reply

    def _send_once(self, submission: Submission, message: Any, timeout: float) -> Coro[Any]:
        """Return Failed, SEND, or a final reply or StartTsTooOld, after which no attempt can change the data."""
        result = yield from self._router.call(message.key, message, submission.seconds_left(), result=submission.result)
        match result.reply:
            case Committed() | Added():
                return result.reply
            case ConditionFailed() | OnePhaseRejected() | NeedsTransaction() | StartTsTooOld():
                return (yield from self._roll_back(submission, message, timeout)) or result.reply
            case TxnAborted():
                submission.clear_doubt()
                return Failed(Aborted("the write was rolled back and not applied; retry it"))
            case None | DiskFull():
                return submission.give_up()
            case Locked(intent) if is_last_chance(intent, submission.seconds_left()):
                outcome = yield from self._roll_back(submission, message, timeout)
                return outcome or Failed(contention_error(message.key))
        submission.is_contended = True
        return Next.SEND  # Locked and TimestampPushed changed nothing (rule F1).

    def _roll_back(self, submission: Submission, message: Any, timeout: float) -> Coro[Any]:
        """Prevent all late attempts and return None, or return Failed or the reply of the one applied (rule K3)."""
        outcome = yield from submission.roll_back()
        if not isinstance(outcome, Committed):
            return outcome
        reply = yield from self._rebuild_reply(message, outcome.commit_ts, timeout)
        return reply or Failed(None, "the add was applied, but the counter's new value could not be read")

    def _rebuild_reply(self, message: Any, commit_ts: int, timeout: float) -> Coro[Any]:
        """Return the lost reply to a write that committed, or None if an add's total cannot be read."""
        if not isinstance(message, Add):
            return Committed(commit_ts)
        try:
            reply = (yield from self._router.call(message.key, ReadRequest((message.key,), commit_ts), timeout)).reply
        except RequestRejected:
            return None
        return Added(commit_ts, int(reply.values[0] or 0)) if type(reply) is ReadResponse else None

    def _observe(self, reply: Any) -> None:
        if type(reply) not in (OnePhaseRejected, NeedsTransaction):
            self._router.observe_timestamp(reply.read_ts if type(reply) is ConditionFailed else reply.commit_ts)


def check_version(version: object) -> int:
    """Return an expected version as an int. Raises BadInput."""
    number = as_integer(version, "a version")
    if not 0 <= number <= COUNTER_MAX:
        raise BadInput(f"{number} is not a version; pass one that get_versioned or put returned, or 0 for a new key")
    return number
