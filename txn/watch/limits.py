"""Sizes and intervals of watches, and a node's counters of what it holds against them."""

from dataclasses import dataclass
from typing import Final

from argosy.node.base.records import Record
from argosy.txn.protocol.config import Retention

POLL_SECONDS: Final = 2.0  # A node answers a poll after this long even if it has nothing to report (rule W6).
IDLE_SECONDS: Final = 10.0  # An unused subscription or tracker is dropped after this long.
PROGRESS_SECONDS: Final = 60.0  # how often an idle watch moves to a fresh timestamp (rule W7)
PROGRESS_SECONDS_MIN: Final = 0.02
POLL_ADDS_MAX: Final = 1_024  # requests that one poll may add
NODE_REQUESTS_MAX: Final = 100_000  # waiting requests on one node
NODE_SUBSCRIPTIONS_MAX: Final = 20_000
SUBSCRIPTION_ID_BYTES: Final = 16
BUFFER_BYTES_MAX: Final = 16 << 20  # A watch buffers this much that it can deliver, and as much that it cannot yet.
# The changes at one timestamp, without their previous values. Only a large transaction can exceed this (rule W8).
BATCH_BYTES_MAX: Final = 256 << 20
CHANGE_OVERHEAD_BYTES: Final = 200  # the approximate memory of a change, apart from its key and values


class WatchLimits(Record):
    """The limits of a node that the simulator lowers, so that short runs reach them."""

    reply_bytes: int = 1 << 20  # changes in one reply, which may exceed this by one change
    page_keys: int = 4_096  # keys that one step of a scan visits
    tracker_bytes: int = 4 << 20  # recent versions in one tracker
    node_bytes: int = 64 << 20  # versions and intents in all trackers of the node
    node_trackers: int = 10_000
    overlap: int = 16  # trackers that one write may have to feed, apart from that of the whole range
    progress_seconds: float = PROGRESS_SECONDS

    def progress_seconds_for(self, retention: Retention) -> float:
        """Return an interval of progress that keeps an idle watch above the safe point."""
        return min(self.progress_seconds, max(PROGRESS_SECONDS_MIN, retention.seconds / 6))


def limits_for(memory_scale: float) -> WatchLimits:
    """Return the default limits for a node with this much memory."""
    default = WatchLimits()
    return WatchLimits(node_bytes=max(2 * default.tracker_bytes, int(default.node_bytes * memory_scale)))


@dataclass(slots=True)
class WatchCounters:
    """The watch statistics of a node. The first four are current amounts, and the others only rise."""

    subscriptions: int = 0
    requests: int = 0
    trackers: int = 0
    tracker_bytes: int = 0
    polls: int = 0
    changes_sent: int = 0
    history_scans: int = 0  # replies that had to scan the rows, because the tracker did not reach back far enough
    rejections: int = 0  # requests and polls that were refused at a limit


def change_size(key: bytes, value: bytes | None, previous: bytes | None = None) -> int:
    """Return the bytes for which a change counts in every limit."""
    return CHANGE_OVERHEAD_BYTES + len(key) + (len(value) if value else 0) + (len(previous) if previous else 0)
