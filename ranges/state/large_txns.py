"""The memory that a replica keeps about large transactions (rules B3 to B5). It is neither stored nor replicated."""

from dataclasses import dataclass
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX

NEVER: Final = TIMESTAMP_MAX + 1  # the lowest commit timestamp of an aborted transaction
REMEMBERED_TXNS_MAX: Final = 256  # per range

# The lowest timestamp at which a transaction can commit, and whether it has committed there. Both stay true for ever.
CommitBound = tuple[int, bool]


@dataclass(slots=True)
class Liveness:
    """The last heartbeat of a large transaction, and the time until which it holds pushes back.

    `pushed_ts` is at or above all its pushes, for as long as the range has `range_version`. The timestamp cache has
    them too, but cannot tell them from the reads that it has evicted.
    """

    heard_at: float
    sealed_until: float = 0.0
    pushed_ts: int = 0
    range_version: int | None = None


class LargeTxnAgent:
    """The requests that a range's leader sends to other ranges about large transactions."""

    def push(self, intent: Intent, read_ts: int) -> Coro[CommitBound | None]:
        """Return a bound that lets a read at `read_ts` pass the intent, or None if the primary did not answer."""
        raise NotImplementedError

    def finish(self, primary: bytes, txn_id: bytes, start_ts: int) -> Coro[None]:
        """Wait for the transaction's outcome, abort it if its owner falls silent, and resolve all its intents."""
        raise NotImplementedError

    def sweep(self, txn_id: bytes, start_ts: int, commit_ts: int, spans: tuple[tuple[bytes, bytes], ...]) -> Coro[bool]:
        """Resolve a decided transaction's intents in the spans, and return whether that succeeded."""
        raise NotImplementedError


NO_AGENT: Final = LargeTxnAgent()


def push_key(txn_id: bytes) -> bytes:
    """Return the key under which the timestamp cache holds a transaction's pushes. It is below all range keys."""
    return b"\x00" + txn_id
