"""The keys that belong in a backup: all of them, in every key space, except those listed here."""

from typing import Final

from argosy.node.base.spans import Span
from argosy.ranges.base.keys import COORDINATION_SPACE, SYSTEM_SPACE
from argosy.txn.etcd.members import URLS_END, URLS_START
from argosy.txn.gc.holds import HOLDS_END, HOLDS_START
from argosy.txn.gc.safe_point import SAMPLES_KEY
from argosy.txn.leases.records import ATTACHMENTS_END, ATTACHMENTS_START, RECORDS_END, RECORDS_START
from argosy.txn.placement.kept_splits import SPLITS_END, SPLITS_START

# A backup keeps these rows in a file of their own, from which a restore takes the TTLs.
LEASE_RECORDS: Final = (COORDINATION_SPACE + RECORDS_START, COORDINATION_SPACE + RECORDS_END)
DEADLINE_SUFFIX: Final = b"/deadline"  # In that file, it follows the key of a record in that of its deadline.
# The rows that the data files lack, in key order. They describe only the cluster that holds them.
NOT_BACKED_UP: Final = (
    (SYSTEM_SPACE + HOLDS_START, SYSTEM_SPACE + HOLDS_END),
    (SYSTEM_SPACE + URLS_START, SYSTEM_SPACE + URLS_END),
    (SYSTEM_SPACE + SAMPLES_KEY, SYSTEM_SPACE + SAMPLES_KEY + b"\x00"),
    (SYSTEM_SPACE + SPLITS_START, SYSTEM_SPACE + SPLITS_END),
    LEASE_RECORDS,
)
# A restore does not write these rows. It needs them to recognize the keys that are attached to a lease.
ATTACHMENTS: Final = (COORDINATION_SPACE + ATTACHMENTS_START, COORDINATION_SPACE + ATTACHMENTS_END)
NOT_RESTORED: Final = tuple(sorted((*NOT_BACKED_UP, ATTACHMENTS)))


def spans_without(start: bytes, end: bytes, excluded: tuple[Span, ...]) -> list[Span]:
    """Return the parts of [start, end) that lie outside the ascending spans of `excluded`."""
    parts = []
    for first, last in excluded:
        parts.append((start, min(first, end)))
        start = max(start, last)
    return [(first, last) for first, last in (*parts, (start, end)) if first < last]
