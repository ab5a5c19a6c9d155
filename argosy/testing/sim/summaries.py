"""The check that the summary of a replica errs only on the safe side (rule GC1)."""

from collections.abc import Iterable

from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import DEADLINE_SUFFIX, INTENT_KIND, VERSION_KIND, version_commit_ts
from argosy.ranges.state.mvcc import intent_start_ts, record_start_ts
from argosy.ranges.state.statistics import NEVER, RangeStatistics, RangeSummary
from argosy.ranges.state.version_rows import TOMBSTONE
from argosy.testing.checkers.history import Violation


def exact_summary(rows: Iterable[tuple[bytes, bytes, bytes]]) -> RangeSummary:
    """Return the figures of (prefix, suffix, value) rows in their stored order."""
    size = 0
    garbage: list[tuple[int, int]] = []  # the safe point that frees a row, and its size
    intents: list[int] = []
    newest_write = 0
    last_versions: dict[bytes, int] = {}
    for prefix, suffix, row in rows:
        row_bytes = len(prefix) + len(suffix) + len(row)
        size += row_bytes
        if suffix[0] == INTENT_KIND:
            intents.append(intent_start_ts(row))
        elif suffix == DEADLINE_SUFFIX:
            continue
        elif suffix[0] != VERSION_KIND:
            garbage.append((record_start_ts(row), row_bytes))
        else:
            commit_ts = version_commit_ts(suffix)
            if row[0] == TOMBSTONE or prefix in last_versions:
                garbage.append((commit_ts if row[0] == TOMBSTONE else last_versions[prefix], row_bytes))
            last_versions[prefix] = commit_ts
            newest_write = max(newest_write, commit_ts)
    return RangeSummary(
        size=size,
        dead_bytes=sum([row_bytes for _, row_bytes in garbage]),
        oldest_garbage=min([ts for ts, _ in garbage], default=NEVER),
        oldest_intent=min(intents, default=NEVER),
        newest_write=newest_write,
    )


def check_summary(owner: str, claimed: RangeSummary, rows: Iterable[tuple[bytes, bytes, bytes]]) -> None:
    """Raise a Violation if a summary would let a scan or a collection miss one of the rows."""
    exact = exact_summary(rows)
    is_known = claimed.newest_write != NEVER
    if (
        claimed.oldest_garbage > exact.oldest_garbage
        or claimed.oldest_intent > exact.oldest_intent
        or claimed.newest_write < exact.newest_write
        or (is_known and claimed.dead_bytes < exact.dead_bytes)
    ):
        raise Violation(f"{owner} has the summary {claimed}, but its rows amount to {exact}")


def check_intent_owner(owner: str, statistics: RangeStatistics, rows: Iterable[tuple[bytes, bytes, bytes]]) -> None:
    """Raise a Violation if the refresh of one transaction would miss an intent of another."""
    txn_ids = {row[:TXN_ID_BYTES] for _, suffix, row in rows if suffix[0] == INTENT_KIND}
    if len(txn_ids) > 1 and any(statistics.is_unchanged_since(NEVER, except_by=each) for each in txn_ids):
        raise Violation(f"{owner} takes the intents of {len(txn_ids)} transactions for those of one")
