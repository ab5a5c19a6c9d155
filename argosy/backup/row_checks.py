"""The conditions that the rows of a backup meet. A backup checks them as it writes, and a restore as it reads."""

from collections.abc import Iterable

from argosy.backup.scope import LEASE_RECORDS
from argosy.node.base.errors import Malformed
from argosy.node.base.spans import Span
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, is_valid_key
from argosy.txn.evaluation.export import Version


class RowChecker:
    """The check of the successive blocks of a span, in a backup of the timestamps in (after, newest]."""

    def __init__(self, span: Span, after: int, newest: int) -> None:
        self._previous_key, self._end = span
        self._previous_ts = newest + 1
        self._after = after
        self._newest = newest

    def check(self, versions: Iterable[Version]) -> None:
        """Raise `Malformed` unless a cluster could have produced the next block."""
        after, newest, end = self._after, self._newest, self._end
        previous_key, previous_ts = self._previous_key, self._previous_ts
        for key, commit_ts, value in versions:
            if (
                not (previous_key < key < end or (key == previous_key and commit_ts < previous_ts))
                or not after < commit_ts <= newest
                or (not after if value is None else len(value) > VALUE_BYTES_MAX)
                or not is_valid_key(key)
            ):
                raise Malformed(f"the row {key[:60]!r} is invalid or misplaced")
            previous_key, previous_ts = key, commit_ts
        self._previous_key, self._previous_ts = previous_key, previous_ts


def check_lease_rows(versions: Iterable[Version], newest: int) -> None:
    """Raise `Malformed` unless the versions belong in the lease file of a backup at the timestamp `newest`."""
    for key, commit_ts, _ in versions:
        is_lease_row = LEASE_RECORDS[0] <= key < LEASE_RECORDS[1] or key.startswith(ATTACHMENT_PREFIX)
        if not (is_lease_row and 0 < commit_ts <= newest):
            raise Malformed(f"the lease record {key[:60]!r} is invalid")
