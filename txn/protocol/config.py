"""Limits and timeouts of the transaction layer, and the configurable retention period.

The limits on single keys and values are in `ranges/base/config.py`.
"""

from dataclasses import dataclass
from math import inf
from typing import Literal

from argosy.node.base.config import REQUEST_TIMEOUT_SECONDS

# The limits of an ordinary transaction. One that exceeds any of the three is a large transaction (rules B1 to B7).
TRANSACTION_KEYS_MAX = 100_000
TRANSACTION_BYTES_MAX = 64 << 20
# The total size of a transaction's written keys, all of which its primary intent lists.
WRITE_SET_KEY_BYTES_MAX = 5 << 20
READ_SET_KEY_BYTES_MAX = 32 << 20  # Spans replace larger reads, so that any commit fits into its coordinator's buffer.
LARGE_TRANSACTION_KEYS_MAX = 50_000_000
LARGE_TRANSACTION_BYTES_MAX = 16 << 30
WRITE_SPANS_MAX = 128  # spans in the span record of a large transaction
RESOLVED_KEYS_MAX = 2_000  # intents of a large transaction that are resolved in one round
SPANS_MAX = 4_096  # read spans per message
COUNT_EXCLUDED_KEYS_MAX = 1_024  # keys that one CountRequest may exclude
# The bytes of values that one step of a count or of `ScanHeads` reads. They stay on the node, so this exceeds a reply.
SKIMMED_BYTES_MAX = 8 << 20
HEAD_BYTES_MAX = 256  # of each value in the reply to `ScanHeads`
CHECK_KEYS_MAX = 1_024  # keys that one request may lock or check
PROGRAM_BYTES_MAX = 16 << 10  # of the program of a ComputeRequest, and of its arguments
COMPUTE_SLICES_MAX = 1_024  # slices that one ComputeRequest may cover
COMPUTE_SECONDS_MAX = 0.4  # A ComputeRequest begins no slice after this time, which is half of the client's timeout.

OPERATION_TIMEOUT_SECONDS = 10.0  # the default timeout of an operation
COMMIT_SECONDS_MAX = 90.0  # the longest timeout of a chunked commit
WAIT_DIE_GRACE_SECONDS = 0.05  # how long a transaction with intents waits for an older one (rule C6)
LOCKED_WRITE_SECONDS = 0.5  # how long a write without intents waits for a lock before it is refused (rule N3)
# How long a resolver waits for an intent's owner before aborting it (rule X3). It is longer than a failover.
TXN_LIVENESS_SECONDS = 3.0
TXN_LIVENESS_SECONDS_MAX = 30.0  # the longest wait that a request may ask for
HEARTBEAT_SECONDS = 0.5  # between the heartbeats of a large transaction (rule B6)
SEAL_SECONDS_MAX = 4.0  # the longest time for which a large transaction holds pushes back (rule B5)

TTL_SECONDS_MIN = 1  # of a lease, or of a key (txn/leases/)
TTL_SECONDS_MAX = 10 * 365 * 86_400

RETENTION_SECONDS = 3_600.0
KEEP_EVERYTHING_SECONDS = 1e9  # the longest retention period
MAX_HOLD_SECONDS = 86_400.0
GC_INTERVAL_SECONDS = 600.0  # An upper bound. A short retention period uses a sixth of its length.
GC_BATCH_ROWS = 2_000  # rows that one CollectGarbage command may remove
# Keys of a read set that one step may check. Each replica applies a one-phase commit in one step.
REFRESH_SPAN_KEYS_MAX = 16_384
INTENT_SCAN_KEYS_MAX = 4_096  # keys that one ScanIntents query visits


@dataclass(slots=True)
class Retention:
    """The period for which a node keeps snapshots readable, and its garbage collection interval (rule F5).

    `source` says how the period relates to the one that the cluster has stored:

    - "option": the user has given it. The node applies it and stores it, and it then becomes a "default".
    - "default": the stored period replaces it, if there is one.
    - "fixed": it holds for this run, and the stored period is neither applied nor changed.
    """

    seconds: float = RETENTION_SECONDS
    gc_interval_seconds: float = GC_INTERVAL_SECONDS
    max_hold_seconds: float = MAX_HOLD_SECONDS  # the age up to which active work holds back collection (rule F7)
    source: Literal["option", "default", "fixed"] = "default"

    def __post_init__(self) -> None:
        if not 0 < self.gc_interval_seconds < self.seconds:
            raise ValueError(
                f"the retention period ({self.seconds} s) must be positive and longer than the garbage "
                f"collection interval ({self.gc_interval_seconds} s)"
            )

    def follow(self, stored_seconds: float | None) -> float:
        """Note the stored period, and return the period that applies."""
        if self.source == "default" and stored_seconds is not None and stored_seconds != self.seconds:
            self.seconds, self.gc_interval_seconds = stored_seconds, _gc_interval(stored_seconds)
        return self.seconds


# A node changes its `Retention`, so it takes a copy of these.
DEFAULT_RETENTION = Retention()
STORED_RETENTION = Retention(KEEP_EVERYTHING_SECONDS)  # A command cannot know what the directory's program expects.
NO_COLLECTION = Retention(KEEP_EVERYTHING_SECONDS, source="fixed")


def _gc_interval(retention_seconds: float) -> float:
    return min(GC_INTERVAL_SECONDS, retention_seconds / 6)


def retention_for(seconds: float | None, max_hold_seconds: float = MAX_HOLD_SECONDS) -> Retention:
    """Return the retention for a node's options. Raises ValueError or TypeError."""
    if not isinstance(seconds, (int, float, type(None))):
        raise TypeError(f"retention_seconds must be a number, not {seconds!r}")
    if not isinstance(max_hold_seconds, (int, float)):
        raise TypeError(f"max_hold_seconds must be a number, not {max_hold_seconds!r}")
    if not 0 <= max_hold_seconds < inf:
        raise ValueError(f"max_hold_seconds must be a finite number, 0 or more, not {max_hold_seconds!r}")
    if seconds is None:
        return Retention(max_hold_seconds=float(max_hold_seconds))
    seconds = float(min(seconds, KEEP_EVERYTHING_SECONDS))
    return Retention(seconds, _gc_interval(seconds), float(max_hold_seconds), "option")


assert WAIT_DIE_GRACE_SECONDS < TXN_LIVENESS_SECONDS, (
    "the wait-die grace period must be shorter than the liveness timeout"
)
assert TXN_LIVENESS_SECONDS < OPERATION_TIMEOUT_SECONDS, (
    "a waiter must outlast the liveness timeout of the intent's owner"
)
assert OPERATION_TIMEOUT_SECONDS <= REQUEST_TIMEOUT_SECONDS, (
    "a node must keep a request for as long as its caller waits"
)
