"""Every constant of floor 3, with its unit in its name; relations between them are asserted here.

Owns numbers, and `Retention`, the one thing that may be set differently. Limits of single keys and values stand in
ranges/base/config.py. Read next: txn/requests/write.py.
"""

from dataclasses import dataclass

from argosy.node.base.config import REQUEST_TIMEOUT_SECONDS

TRANSACTION_KEYS_MAX = 100_000
TRANSACTION_BYTES_MAX = 64 << 20
WRITE_SET_KEY_BYTES_MAX = 5 << 20  # of one transaction: the intent on its primary names them all
SPANS_MAX = 4_096  # spans that one message may check

OPERATION_TIMEOUT_SECONDS = 10.0  # of an operation, where the user names none
COMMIT_SECONDS_MAX = 90.0  # of a commit that takes many messages
WAIT_DIE_GRACE_SECONDS = 0.05  # C6: how long an attempt that holds intents waits for an older one
TXN_LIVENESS_SECONDS = 3.0  # X3: how long a settler lets an owner be at work; longer than a failover
TXN_LIVENESS_SECONDS_MAX = 30.0  # what a message may ask for

RETENTION_SECONDS = 3_600.0
GC_INTERVAL_SECONDS = 600.0  # at most; a sixth of a retention that is short
GC_BATCH_ROWS = 2_000  # rows that one Collect may remove
REFRESH_SPAN_KEYS_MAX = 16_384  # of V, that one step looks through; a Write is one on each replica
INTENT_SCAN_KEYS_MAX = 4_096  # keys that one Intents looks at


@dataclass(frozen=True, slots=True)
class Retention:
    """F5: for so long a snapshot can surely be read; and so often is collected what no such snapshot needs.

    The node that leads group 0 collects, so all nodes are told the same.
    """

    seconds: float = RETENTION_SECONDS
    gc_interval_seconds: float = GC_INTERVAL_SECONDS

    def __post_init__(self) -> None:
        if not 0 < self.gc_interval_seconds < self.seconds:
            raise ValueError(
                f"{self.seconds} seconds cannot be kept and collected every {self.gc_interval_seconds} seconds"
            )

    @property
    def max_staleness_seconds(self) -> float:
        """No snapshot is older because it may be: it is still to be read."""
        return self.seconds / 6


DEFAULT_RETENTION = Retention()


def retention_for(seconds: float) -> Retention:
    """A retention of so many seconds, collected as often as becomes it. Raises ValueError, or TypeError."""
    if not isinstance(seconds, (int, float)):
        raise TypeError(f"old versions are kept for a number of seconds, not for {seconds!r}")
    return Retention(seconds, min(GC_INTERVAL_SECONDS, seconds / 6))


assert WAIT_DIE_GRACE_SECONDS < TXN_LIVENESS_SECONDS, "C6's grace is much shorter than X3's patience"
assert TXN_LIVENESS_SECONDS < OPERATION_TIMEOUT_SECONDS, "a waiter outlasts the owner that it waits for"
assert OPERATION_TIMEOUT_SECONDS <= REQUEST_TIMEOUT_SECONDS, "a node keeps a request as long as its caller waits"
