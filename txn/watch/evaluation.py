"""The answer of a range's leader to one watch request (rule W2). Each function runs within one step."""

from bisect import bisect_left

from argosy.node.protocol.state_machine import CUT_BYTES
from argosy.ranges.base.config import SKIMMED_BYTES_PER_KEY
from argosy.ranges.base.keys import VERSION_KIND, decode_key, encode_key, key_weight, version_suffix
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.version_rows import (
    VERSION_LEASE,
    VERSION_TXN_ID,
    version_value,
)
from argosy.txn.watch.limits import WatchLimits, change_size
from argosy.txn.watch.messages import ChangeRow, ChangesRequest, ChangesResponse
from argosy.txn.watch.tracker import RangeTrackers, Tracker

# The span's intents are all above the resolved timestamp, so only a stored version can be cut.
_CUT_VALUE_SIZES = (CUT_BYTES - VERSION_TXN_ID.stop, CUT_BYTES - VERSION_LEASE.stop)


def resolve_timestamp(trackers: RangeTrackers, tracker: Tracker, request: ChangesRequest) -> int:
    """Return a timestamp at or below which the span has all the versions that it will ever have.

    The result is of no use unless it is above `request.after`.
    """
    read_ts = max(request.target, tracker.newest)
    if read_ts <= request.after:
        return 0
    # A transaction ignores a cache entry at exactly its start_ts, and could still commit there.
    if not read_ts & LOGICAL_MAX:
        read_ts += 1
    leader_state, start, end = trackers.machine.active_leader_state, tracker.start, tracker.end
    if read_ts > tracker.cached_ts:
        tracker.cached_ts = read_ts
        if tracker.is_single_key:
            leader_state.record_read(start, read_ts)
        else:
            leader_state.record_span_read(start, end, read_ts)
    resolved = min(read_ts, request.ceiling) if request.ceiling else read_ts
    if tracker.intents:
        resolved = min(resolved, min(tracker.intents.values()) - 1)
    for txn_id, each in tracker.large.items():
        lowest_ts = (trackers.machine.mvcc.commit_bounds or {}).get(txn_id, (0, False))[0]
        resolved = min(resolved, max(lowest_ts, each.sample.commit_ts) - 1)
    for key in [start] if tracker.is_single_key else list(leader_state.in_flight):
        in_flight = leader_state.in_flight.get(key) if start <= key < end else None
        if in_flight is not None and in_flight[0] <= resolved:
            resolved = in_flight[0] - 1
            if resolved <= request.after:
                trackers.blocked[tracker] = None
    return resolved


def changes_from_tracker(
    mvcc: MvccStorage, tracker: Tracker, request: ChangesRequest, resolved: int, limits: WatchLimits
) -> ChangesResponse:
    """Answer from a tracker that reaches back to `request.after`.

    A reply that would be too large ends at an earlier timestamp. If its first timestamp alone is too large, it covers
    fewer keys.
    """
    versions, first, end = tracker.versions, request.first, request.end
    rows: list[ChangeRow] = []
    size = 0
    for index in range(bisect_left(versions, (request.after + 1,)), bisect_left(versions, (resolved + 1,))):
        row = versions[index]
        if not first <= row[1] < request.end:
            continue
        if size >= limits.reply_bytes:
            if rows[0][0] == row[0]:
                end = row[1]
            else:
                del rows[bisect_left(rows, (row[0],)) :]
            resolved = rows[-1][0]
            break
        if request.previous:
            row = (row[0], row[1], row[2], _value_before(mvcc, encode_key(row[1]), row[0]), row[4])
        rows.append(row)
        size += change_size(row[1], row[2], row[3])
    return ChangesResponse(first, end, request.after, resolved, tuple(rows))


def changes_from_rows(
    mvcc: MvccStorage, request: ChangesRequest, resolved: int, limits: WatchLimits
) -> ChangesResponse:
    """Answer by scanning one page of the rows.

    The reply covers as many keys as fit. If the first changed key alone has too many versions, the reply ends with that
    key, at an earlier timestamp.
    """
    rows: list[ChangeRow] = []
    end, size, visited, unchanged_suffix = request.end, 0, 0, version_suffix(request.after)
    for prefix, suffix, first_row in mvcc.scan_changed(encode_key(request.first), encode_key(end), request.after):
        if visited >= limits.page_keys or size >= limits.reply_bytes:
            end = decode_key(prefix)
            break
        visited += key_weight(prefix) + len(first_row) // SKIMMED_BYTES_PER_KEY
        if suffix[0] == VERSION_KIND and suffix >= unchanged_suffix:
            continue
        found, complete = _key_history(mvcc, prefix, request, resolved, limits.reply_bytes - size)
        if rows and not complete:
            end = decode_key(prefix)
            break
        while not complete:
            # Versions can only be read newest first, so the oldest ones are found by halving the interval.
            resolved = (request.after + found[-1][0] + 1) // 2
            found, complete = _key_history(mvcc, prefix, request, resolved, limits.reply_bytes)
            visited = limits.page_keys
        whole = _with_whole_values(mvcc, prefix, found, limits.reply_bytes - size)
        if len(whole) < len(found):
            if rows:
                end = decode_key(prefix)
                break
            resolved = whole[-1][0]
            visited = limits.page_keys
        rows += whole
        size += sum([change_size(row[1], row[2], row[3]) for row in whole])
    rows.sort()
    return ChangesResponse(request.first, end, request.after, resolved, tuple(rows))


def _key_history(
    mvcc: MvccStorage, prefix: bytes, request: ChangesRequest, resolved: int, bytes_max: int
) -> tuple[list[ChangeRow], bool]:
    """Return a key's cut versions in (after, resolved], newest first, and whether all of them fit. One always does."""
    key, size = decode_key(prefix), 0
    rows: list[ChangeRow] = []
    for commit_ts, row in mvcc.history(prefix, resolved, request.after, cut=True):
        if size >= bytes_max:
            return rows, False
        value = version_value(row)
        previous = _value_before(mvcc, prefix, commit_ts, cut=True) if request.previous else None
        rows.append((commit_ts, key, value, previous, row[VERSION_TXN_ID]))
        size += change_size(key, value, previous)
    return rows, True


def _with_whole_values(mvcc: MvccStorage, prefix: bytes, found: list[ChangeRow], bytes_max: int) -> list[ChangeRow]:
    """Return the oldest versions of `_key_history`, in ascending order, until their large values fill `bytes_max`."""
    rows: list[ChangeRow] = []
    for commit_ts, key, value, previous, txn_id in reversed(found):
        if value is not None and len(value) in _CUT_VALUE_SIZES:
            value = _value_before(mvcc, prefix, commit_ts + 1)
            bytes_max -= len(value or b"")
        if previous is not None and len(previous) in _CUT_VALUE_SIZES:
            previous = _value_before(mvcc, prefix, commit_ts)
            bytes_max -= len(previous or b"")
        rows.append((commit_ts, key, value, previous, txn_id))
        if bytes_max <= 0:
            break
    return rows


def _value_before(mvcc: MvccStorage, prefix: bytes, commit_ts: int, cut: bool = False) -> bytes | None:
    """Return the value that a version replaced. It is not collected while the version is above the safe point."""
    for _, row in mvcc.history(prefix, commit_ts - 1, cut=cut):
        return version_value(row)
    return None
