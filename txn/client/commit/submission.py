"""The outcomes of sending a write, and the decision between an abort and an unknown outcome (rules F1 to F3).

No protocol raises OutcomeUnknown. It returns `Failed`, and tells its `Submission` when it has proof that no request
can take effect any more. A protocol that forgets this thus reports an unknown outcome, and never a false abort.
"""

from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.disk_messages import DiskFull
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.ranges.routing.router import Router, SendResult
from argosy.txn.client.errors import contention_error, write_error
from argosy.txn.protocol.errors import ArgosyError, OutcomeUnknown, RequestRejected
from argosy.txn.protocol.replies import Committed, RollbackRefused, RolledBack
from argosy.txn.protocol.ticket import Ticket
from argosy.txn.requests.resolve import RollbackKey

NO_RESPONSE: Final = "the cluster did not respond in time"


def unknown_because(cause: str, subject: str = "write") -> str:
    """Return the message for an unknown outcome."""
    return f"{subject} outcome unknown: {cause}; check whether the writes were applied before retrying"


@dataclass(slots=True)
class Failed:
    """The end of a write that is not known to have committed.

    `error` is the error if no request can take effect, or None if one may. `doubt` is the message otherwise.
    """

    error: ArgosyError | None
    doubt: str = unknown_because(NO_RESPONSE)


class Next(Enum):
    """The next step of a write that is undecided."""

    SEND = auto()  # Continue with the same protocol and the same id (rule F1).
    REPLAN = auto()  # This protocol cannot commit the transaction, and none of its requests can take effect.
    READ_ADDS = auto()  # A range has refused an add, and no request can take effect (rule K7).


Outcome = Committed | Failed | Next


def failed_by(error: ArgosyError) -> Failed:
    """Return the outcome of a write that an exception has ended. A denial speaks only for the last attempt."""
    if isinstance(error, RequestRejected):
        return Failed(error, unknown_because(f"an attempt got no response, and then: {error}"))
    return Failed(error)


class Submission:
    """All attempts to send one write, and whether any of them may still take effect.

    `result` counts the unanswered attempts. `is_contended` means that other transactions have delayed the write, at
    `conflict_key` if that is known. `has_released_locks` means that the nodes have ended the transaction's locks.
    """

    def __init__(
        self, router: Router, txn_id: bytes, primary: bytes, start_ts: int, timeout: float, result: SendResult
    ) -> None:
        self.router = router
        self.txn_id = txn_id
        self.primary = primary
        self.start_ts = start_ts
        self.deadline = router.now() + timeout
        self.result = result
        self.is_contended = False
        self.conflict_key: bytes | None = None
        self.has_released_locks = False

    @property
    def is_in_doubt(self) -> bool:
        """Whether an attempt may have taken effect, or still can."""
        return self.result.ambiguous > 0

    def seconds_left(self) -> float:
        """Return the time until the deadline."""
        return self.deadline - self.router.now()

    def raise_doubt(self) -> None:
        """Count a request that may commit the write, and that the router does not count in `result`."""
        self.result.ambiguous += 1

    def clear_doubt(self) -> None:
        """Note the proof that no attempt has taken effect, and that none can (rule F3)."""
        self.result.ambiguous = 0

    def renew(self, txn_id: bytes, start_ts: int) -> None:
        """Continue under another id or timestamp. A ticket names only the last ones (rule U1)."""
        assert not self.is_in_doubt, "a write keeps its id and its timestamp while an attempt can take effect"
        self.txn_id = txn_id
        self.start_ts = start_ts
        self.result = SendResult()
        self.is_contended = False

    def roll_back(self) -> Coro[Committed | Failed | None]:
        """Stop the unanswered attempts of a write to one range, with a rollback record (rule F3).

        Returns None if the write can never be applied, and otherwise its outcome.
        """
        return (yield from self._write_rollback_record()) if self.is_in_doubt else None

    def _write_rollback_record(self) -> Coro[Committed | Failed | None]:
        message = RollbackKey(self.primary, self.txn_id, self.start_ts, False)
        reply = (yield from self.router.call(self.primary, message, RPC_TIMEOUT_SECONDS_MAX)).reply
        if type(reply) is RolledBack:
            self.clear_doubt()
            return None
        if type(reply) is RollbackRefused and reply.commit_ts:
            return Committed(reply.commit_ts)
        return Failed(None, unknown_because("the write got no response and could not be rolled back"))

    def give_up(self) -> Failed:
        """Return the outcome of a write to one range that has timed out, or that a full disk has rejected."""
        reply, reason = self.result.reply, self.result.reason
        if type(reply) is DiskFull:
            cause = f"an earlier attempt got no response and may still be applied, and the retry failed: {reply.reason}"
            return Failed(write_error(reply), unknown_because(cause))
        if reason:
            return Failed(write_error(reason=reason), unknown_because(f"{NO_RESPONSE} ({reason})"))
        return Failed(contention_error(self.conflict_key) if self.is_contended else write_error())

    def error_for(self, failure: Failed) -> ArgosyError:
        """Return the error for the caller. The outcome is unknown if any attempt went unanswered (rule F2)."""
        if failure.error is not None and not self.is_in_doubt:
            return failure.error
        unknown = OutcomeUnknown(failure.doubt)
        unknown.ticket = Ticket(self.router.cluster, self.txn_id, self.primary, self.start_ts).pack()
        return unknown
