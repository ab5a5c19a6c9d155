"""The part of the MVCC model that knows which rows may vanish without a tombstone (rules DR1 and DR2)."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.version_rows import (
    VERSION_VALUE,
)
from argosy.testing.checkers.history import Violation
from argosy.txn.protocol.drop_markers import DROP_MARKERS, prefix_span


class Removal(NamedTuple):
    """A version that was removed, and an upper bound of the safe points of all ranges at that time."""

    key: bytes
    commit_ts: int
    safe_point: int


def check_removals(removals: Iterable[Removal], versions: Mapping[bytes, Mapping[int, bytes]]) -> dict[bytes, int]:
    """Check the removals under drop markers. Returns the timestamp of the drop for each key that has lost a version."""
    drops = [
        (prefix_span(row[VERSION_VALUE]), commit_ts)
        for key, rows in versions.items()
        if DROP_MARKERS[0] <= key < DROP_MARKERS[1]
        for commit_ts, row in rows.items()
        if not row[0]
    ]
    cleared: dict[bytes, int] = {}
    for key, commit_ts, safe_point in removals:
        dropped_ts = min((ts for (start, end), ts in drops if start <= key < end), default=TIMESTAMP_MAX)
        rows = versions[key]
        if dropped_ts <= safe_point:
            cleared[key] = dropped_ts
        elif commit_ts == max(rows) and not rows[commit_ts][0]:
            raise Violation(f"{key!r} was cleared, but not dropped by the safe point {safe_point} (rule DR1)")
        if commit_ts > safe_point:
            raise Violation(f"the version of {key!r} at {commit_ts} was removed above the safe point (rule DR2)")
    return cleared
