"""MVCC storage of a range: versions, intents, transaction records and rollback records in the node's state store.

The rows of a key sort in this order: the intent, transaction records, rollback records, span records, and then the
versions, newest first. A key can have thousands of records, because they are retained as long as old versions are.
Lookups for anything else therefore seek past them.

Rows are read cut (see `StateView`), and whole only for their values. `decode_intent` takes a row of `intent_header`.

In this module, `prefix`, `first` and `last` are encoded keys (see `ranges/base/keys.py`).
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import chain, compress, islice
from struct import Struct
from typing import Final, NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.protocol.state_machine import (
    CUT_BYTES,
    HEAD_FIRST_BYTE,
    HEAD_VALUE_SIZE,
    StateView,
    whole_size,
    whole_value,
)
from argosy.ranges.base.config import KEY_BYTES_MAX, SKIMMED_BYTES_PER_KEY, TXN_ID_BYTES
from argosy.ranges.base.keys import (
    DEADLINE_SUFFIX,
    HEAVY_KEY_BYTES,
    INTENT_KIND,
    INTENT_SUFFIX,
    KEY_TERMINATOR,
    RECORD_KIND,
    ROLLBACK_SUFFIX,
    SPAN_RECORD_SUFFIX,
    TXN_RECORD_SUFFIX,
    VERSION_KIND,
    VERSION_SUFFIX,
    decode_key,
    encode_key,
    encode_keys,
    encoded_key_end,
    key_weight,
    version_commit_ts,
    version_suffix,
)
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.blocks import BlockCache, RangeBlocks
from argosy.ranges.state.endings import EndedView, Ending, ending_txn_id
from argosy.ranges.state.large_txns import REMEMBERED_TXNS_MAX, CommitBound
from argosy.ranges.state.statistics import NEVER, RangeStatistics
from argosy.ranges.state.version_rows import (
    ATTACHED,
    KEPT,
    LEASE_ID_BYTES,
    PLAIN,
    TOMBSTONE,
    VALUE_BY_KIND,
    VERSION_TXN_ID,
    version_lease,
    version_value,
    with_lease,
)
lazy from argosy.ranges.state.observer import WriteObserver
lazy from argosy.ranges.state.span_cache import CachedSpan, SpanCache

# Transaction id, start_ts, priority, commit_ts, flags, length of the primary key, and number of write keys. The primary
# key, the length-prefixed write keys and the value follow.
_INTENT_HEADER: Final = Struct(">16sQQQBHI")
_KEY_LENGTH: Final = Struct(">H")
_TXN_RECORD: Final = Struct(">QQ")  # start_ts, commit_ts (0 if aborted)
_ROLLBACK_RECORD: Final = Struct(">Q")  # start_ts
_INTENT_COMMIT_TS: Final = slice(32, 40)
_INTENT_START_TS: Final = slice(16, 24)
_INTENT_FLAGS: Final = 40
_INTENT_KEY_COUNT: Final = slice(43, 47)
_FLAG_DELETED: Final = 1
_FLAG_READS_IN_WRITE_SET: Final = 2
_FLAG_LARGE: Final = 4
_FLAG_NAMED: Final = 8  # A lease id precedes the value.
_FLAG_KEPT: Final = 16  # That lease is the one of the version before it (rule E11).
_FLAGS_OF_VALUE: Final = _FLAG_READS_IN_WRITE_SET | _FLAG_LARGE | _FLAG_NAMED
_LIVE: Final = bytes((PLAIN,))
_TOMBSTONE: Final = bytes((TOMBSTONE,))
_NEVER_EXPIRES: Final = TIMESTAMP_MAX.to_bytes(8, "big")  # in the place of a record's start timestamp
_VERSION_SUFFIX_BYTES: Final = len(version_suffix(0))
ROWS_BEFORE_SEEK: Final = 8  # rows of one key that the search for garbage steps over before it starts a new scan
CLEARED_BYTES_MAX: Final = 4 << 20  # the rows that one command clears or collects
BLOCKED: Final = -1  # a result of `MvccStorage.visible_ts`
REFRESHING_TXNS_MAX: Final = 4  # large transactions whose refreshes a replica remembers
REFRESHED_SPANS_FEW: Final = 64  # Beyond this number, only spans with at least as many keys are remembered.

assert _INTENT_HEADER.size + KEY_BYTES_MAX + LEASE_ID_BYTES < CUT_BYTES, "a cut intent must have its primary key"

WriteCheck = tuple[int, bool, bytes | None, int, int | None]  # the result of `MvccStorage.check_write`


def intent_commit_ts(row: bytes) -> int:
    """Return the provisional commit timestamp in an intent row."""
    return int.from_bytes(row[_INTENT_COMMIT_TS], "big")


def intent_start_ts(row: bytes) -> int:
    """Return the start timestamp in an intent row."""
    return int.from_bytes(row[_INTENT_START_TS], "big")


def record_start_ts(row: bytes) -> int:
    """Return the start timestamp in a transaction record, a rollback record or a span record."""
    return int.from_bytes(row[:8], "big")


def decode_intent(key: bytes, row: bytes) -> Intent:
    """Decode an intent row, without its value."""
    txn_id, start_ts, priority, commit_ts, flags, length, count = _INTENT_HEADER.unpack_from(row)
    offset = _INTENT_HEADER.size + length
    primary = row[_INTENT_HEADER.size : offset]
    keys = []
    for _ in range(count):
        length = _KEY_LENGTH.unpack_from(row, offset)[0]
        keys.append(row[offset + 2 : offset + 2 + length])
        offset += 2 + length
    reads_in_write_set, is_large = bool(flags & _FLAG_READS_IN_WRITE_SET), bool(flags & _FLAG_LARGE)
    return Intent(key, txn_id, start_ts, priority, commit_ts, primary, tuple(keys), reads_in_write_set, is_large)


def is_possible_header(prefix: bytes, suffix: bytes, row: bytes) -> bool:
    """Return whether a large row can begin like `row`, which is cut and unchecked. Any other row is read whole."""
    if not prefix.endswith(KEY_TERMINATOR):
        return False
    if suffix == INTENT_SUFFIX:
        _, _, _, _, flags, primary_length, _ = _INTENT_HEADER.unpack_from(row)
        possible = _FLAGS_OF_VALUE | _FLAG_KEPT if flags & _FLAG_NAMED else _FLAGS_OF_VALUE
        return not flags & ~possible and primary_length <= KEY_BYTES_MAX
    if suffix.startswith(VERSION_SUFFIX):
        return len(suffix) == _VERSION_SUFFIX_BYTES and row[0] in (PLAIN, ATTACHED, KEPT)
    return suffix[:-TXN_ID_BYTES] == SPAN_RECORD_SUFFIX


def _encode_intent(intent: Intent, value: bytes | None) -> bytes:
    flags = (_FLAG_DELETED if value is None else 0) | (_FLAG_READS_IN_WRITE_SET if intent.reads_in_write_set else 0)
    parts = [
        _INTENT_HEADER.pack(
            intent.txn_id,
            intent.start_ts,
            intent.priority,
            intent.commit_ts,
            flags | (_FLAG_LARGE if intent.is_large else 0),
            len(intent.primary),
            len(intent.write_keys),
        ),
        intent.primary,
    ]
    for key in intent.write_keys:
        parts += (_KEY_LENGTH.pack(len(key)), key)
    parts.append(value or b"")
    return b"".join(parts)


def _intent_value(row: bytes) -> bytes | None:
    _, _, _, _, flags, length, count = _INTENT_HEADER.unpack_from(row)
    if flags & _FLAG_DELETED:
        return None
    offset = _INTENT_HEADER.size + length
    for _ in range(count):
        offset += 2 + _KEY_LENGTH.unpack_from(row, offset)[0]
    return row[offset + LEASE_ID_BYTES :] if flags & _FLAG_NAMED else row[offset:]


def intent_lease(row: bytes) -> int:
    """Return the lease that an intent row names, or 0."""
    if not row[_INTENT_FLAGS] & _FLAG_NAMED:
        return 0
    end = len(row) - len(_intent_value(row) or b"")
    return int.from_bytes(row[end - LEASE_ID_BYTES : end], "big")


def _named_kind(row: bytes) -> int:
    """Return the kind of version that an intent with a lease becomes."""
    return KEPT if row[_INTENT_FLAGS] & _FLAG_KEPT else ATTACHED


def _intent_as_version(row: bytes) -> bytes:
    """Return the version that an intent row becomes when it is committed."""
    value = _intent_value(row)
    if value is None:
        return _TOMBSTONE + row[:TXN_ID_BYTES]
    version = _LIVE + row[:TXN_ID_BYTES] + value
    return with_lease(version, _named_kind(row), intent_lease(row)) if row[_INTENT_FLAGS] & _FLAG_NAMED else version


def _is_expired_record(suffix: bytes, row: bytes, safe_point: int) -> bool:
    return suffix[0] == RECORD_KIND and record_start_ts(row) <= safe_point


def _report_intent(observer: WriteObserver, key: bytes, sample: Intent) -> None:
    if sample.is_large:
        observer.on_large_intent(key, sample)
    else:
        observer.on_intent(key, sample.commit_ts, sample.txn_id)


class RefreshResult(NamedTuple):
    """The result of refreshing part of a read set.

    `intent` is the first blocking intent of another transaction, and `changed_key` the first key that another
    transaction has changed. `resume_key` is where to continue if the scan limit was reached. `keys_scanned` counts the
    keys visited in spans.
    """

    intent: Intent | None = None
    changed_key: bytes | None = None
    resume_key: bytes | None = None
    keys_scanned: int = 0


class MvccStorage:
    """The rows of one range.

    Invariants:

    - A key has at most one intent, and its versions have distinct timestamps.
    - `statistics` hears of every row that is written or deleted. A value counts as garbage from the moment that a
      version or an intent is written over it.
    - `ended` is None unless the range has endings, and is then also `view`. `packed_endings` is their stored form.
    - `observer` is None unless this replica leads and the range is watched. It hears of every version and intent.
    - `_unchanged` holds spans that long scans have read, and `_deleted` those in which no key has a value. `_blocks`
      holds the counts and the decoded columns of spans. Each is None until it is needed, and `_caches` lists the
      others. Whoever changes the range's span, or replaces its rows, calls `forget_spans`.
    - `_refreshed` holds, for a few large transactions, the spans in which no other transaction has written (rule B5).
    - `commit_bounds` holds what pushes have shown of large transactions, and the commits of which the leader was
      told, by id. It differs between replicas, so the applying of an entry must not depend on it (rules B4 and X8).
    """

    __slots__ = (
        "_blocks",
        "_caches",
        "_deleted",
        "_refreshed",
        "_unchanged",
        "commit_bounds",
        "ended",
        "largest_intent",
        "observer",
        "packed_endings",
        "statistics",
        "view",
    )

    def __init__(self, view: StateView) -> None:
        self.view = view
        self.ended: EndedView | None = None
        self.packed_endings = b""
        self.largest_intent = 0  # among the values that this object has written
        self.statistics = RangeStatistics()
        self.observer: WriteObserver | None = None
        self._deleted: SpanCache | None = None
        self._unchanged: SpanCache | None = None
        self._blocks: RangeBlocks | None = None
        self._refreshed: dict[bytes, SpanCache] | None = None
        self._caches: tuple[SpanCache | RangeBlocks, ...] = ()
        self.commit_bounds: dict[bytes, CommitBound] | None = None

    # -- point lookups -----------------------------------------------------------------------------------------------

    def intent_header(self, prefix: bytes, row: bytes) -> bytes:
        """Return enough of a cut intent row to decode it. Only a primary's list of keys can reach beyond the cut."""
        if len(row) == CUT_BYTES and any(row[_INTENT_KEY_COUNT]):
            return whole_value(self.view, prefix, INTENT_SUFFIX, row)
        return row

    def intent_and_latest(self, prefix: bytes) -> tuple[bytes | None, int]:
        """Return the key's intent row (or None) and the timestamp of its newest version (or 0)."""
        first = self.view.first_row(prefix, cut=True)
        if first is None:
            return None, 0
        if first[0][0] == VERSION_KIND:
            return None, version_commit_ts(first[0])
        intent = self.intent_header(prefix, first[1]) if first[0][0] == INTENT_KIND else None
        for suffix, _ in self.view.rows(prefix, VERSION_SUFFIX, cut=True):
            return intent, version_commit_ts(suffix)
        return intent, 0

    def check_write(self, prefix: bytes, txn_id: bytes, min_ts: int) -> WriteCheck:
        """Look up everything that a write by `txn_id` must know about a key, usually with a single row read.

        Returns a tuple of:

        - the timestamp of the transaction's own version at or above `min_ts`, or 0;
        - whether the key has a rollback record for the transaction;
        - the intent row, or None;
        - the timestamp of the newest version, or 0;
        - the `replaced_bytes` for `put_version`. It is None if the key may have an intent or a record.
        """
        first = self.view.first_row(prefix, cut=True)
        if first is None:
            return 0, False, None, 0, 0
        if first[0][0] == VERSION_KIND:
            # inlined, because every write passes here
            commit_ts = TIMESTAMP_MAX - int.from_bytes(first[0][1:], "big")
            if commit_ts < min_ts:
                if first[1][0] == TOMBSTONE:
                    return 0, False, None, commit_ts, 0
                size = len(first[1])
                if size == CUT_BYTES:
                    size = self.view.value_size(prefix, first[0])
                return 0, False, None, commit_ts, len(prefix) + _VERSION_SUFFIX_BYTES + size
            start, intent, rolled_back = b"", None, False
        else:
            start = VERSION_SUFFIX
            intent = self.intent_header(prefix, first[1]) if first[0][0] == INTENT_KIND else None
            rolled_back = self.view.get(prefix, ROLLBACK_SUFFIX + txn_id) is not None
        latest = 0
        for suffix, row in self.view.rows(prefix, start, cut=True):
            commit_ts = version_commit_ts(suffix)
            if not latest:
                latest = commit_ts
            if commit_ts < min_ts:
                break
            if row[VERSION_TXN_ID] == txn_id:
                return commit_ts, rolled_back, intent, latest, None
        return 0, rolled_back, intent, latest, None

    def heads_of(self, keys: Sequence[bytes]) -> list[bytes]:
        """Look up the `first_heads` of range keys. A command can pass them to `touched_after` and `put_versions`."""
        return self.view.first_heads(encode_keys(keys))

    def touched_after(self, keys: Sequence[bytes], ts: int, heads: Sequence[bytes] = ()) -> list[bytes]:
        """Return those keys, in their order, that have an intent, a record, or a version above `ts`."""
        heads, bound = heads or self.heads_of(keys), version_suffix(max(ts, 0))
        if not any(heads):
            return []
        return [key for key, head in zip(keys, heads, strict=True) if head and (head < bound or ts < 0)]

    def settled_presence(self, keys: Sequence[bytes], ts: int) -> list[bool | None]:
        """Return for each key whether it has a value, or None if it is one of those of `touched_after`."""
        heads, bound = self.heads_of(keys), version_suffix(ts)
        return [(None if head < bound else head[HEAD_FIRST_BYTE] != TOMBSTONE) if head else False for head in heads]

    def writers_since(self, prefix: bytes, min_ts: int) -> dict[bytes, int]:
        """Map the id of each transaction that wrote the key at or above `min_ts` to its commit timestamp."""
        writers: dict[bytes, int] = {}
        for suffix, row in self.view.rows(prefix, VERSION_SUFFIX, cut=True):
            commit_ts = version_commit_ts(suffix)
            if commit_ts < min_ts:
                break
            writers[row[VERSION_TXN_ID]] = commit_ts
        return writers

    def get_intent(self, key: bytes) -> Intent | None:
        """Return the key's intent, if it has one."""
        prefix = encode_key(key)
        row = self.view.get(prefix, INTENT_SUFFIX, cut=True)
        return None if row is None else decode_intent(key, self.intent_header(prefix, row))

    def find_commit_ts(self, key: bytes, txn_id: bytes, min_ts: int) -> int:
        """Return the timestamp of the transaction's version of the key at or above `min_ts`, or 0."""
        for suffix, row in self.view.rows(encode_key(key), VERSION_SUFFIX, cut=True):
            commit_ts = version_commit_ts(suffix)
            if commit_ts < min_ts:
                break
            if row[VERSION_TXN_ID] == txn_id:
                return commit_ts
        return 0

    def has_changed(self, key: bytes, start_ts: int, read_ts: int, txn_id: bytes = b"") -> bool:
        """Return whether a transaction other than `txn_id` committed a version in (start_ts, read_ts]."""
        prefix = encode_key(key)
        first = self.view.first_row(prefix, cut=True)
        if first is None or (first[0][0] == VERSION_KIND and version_commit_ts(first[0]) <= start_ts):
            return False  # The newest version usually decides, without a merge of the key's rows.
        for suffix, row in self.view.rows(prefix, version_suffix(read_ts), cut=True):
            if version_commit_ts(suffix) <= start_ts:
                break
            if row[VERSION_TXN_ID] != txn_id:
                return True
        return False

    def get(self, prefix: bytes, read_ts: int, cut: bool = False) -> tuple[bytes | None, bytes | None]:
        """Read a key at `read_ts` (rules R3 and R4).

        Returns (intent row, None) if an intent at or below `read_ts` blocks the read. Otherwise returns (None, value),
        where the value is None if the key is absent or deleted. With `cut`, it may lack its end.
        """
        first = self.view.first_row(prefix, cut=True)
        if first is None:
            return None, None
        seek = VERSION_SUFFIX if read_ts == TIMESTAMP_MAX else version_suffix(read_ts)
        suffix, row = first
        if suffix[0] == VERSION_KIND and suffix >= seek:  # the common case needs no second lookup
            if not cut and len(row) == CUT_BYTES:
                row = whole_value(self.view, prefix, suffix, row)
            return None, (None if row[0] == TOMBSTONE else row[VALUE_BY_KIND[row[0]]])
        if suffix[0] == INTENT_KIND and self.visible_ts(row, read_ts) == BLOCKED:
            return self.intent_header(prefix, row), None
        for _, row in self.history(prefix, read_ts, cut=cut):
            return None, (None if row[0] == TOMBSTONE else row[VALUE_BY_KIND[row[0]]])
        return None, None

    def visible_ts(self, row: bytes, read_ts: int) -> int:
        """Return the timestamp at which a query at `read_ts` sees an intent row, 0 if it does not, or BLOCKED."""
        if intent_commit_ts(row) > read_ts:
            return 0
        bound = None if self.commit_bounds is None else self.commit_bounds.get(row[:TXN_ID_BYTES])
        if bound is None:
            return BLOCKED
        lowest_ts, is_committed = bound
        return 0 if lowest_ts > read_ts else lowest_ts if is_committed else BLOCKED

    def refreshed_ts(self, row: bytes, read_ts: int, txn_id: bytes, is_query: bool) -> int:
        """Return `visible_ts` for a refresh by `txn_id`. A command must not use the commit bounds."""
        if row[:TXN_ID_BYTES] == txn_id or intent_commit_ts(row) > read_ts:
            return 0
        return self.visible_ts(row, read_ts) if is_query else BLOCKED

    def history(
        self, prefix: bytes, read_ts: int, after: int = 0, cut: bool = False, is_query: bool = True
    ) -> Iterator[tuple[int, bytes]]:
        """Yield the timestamp and the row of each of a key's versions in (after, read_ts], newest first.

        They include the tombstones of endings (rule E14), and for a query an intent that is known to be committed
        (rule B4), whose cut value ends in padding. The caller must have ruled out an intent that blocks it.
        """
        start = version_suffix(read_ts)
        versions = self.stored.rows(prefix, start, cut=True)
        intent = self.view.get(prefix, INTENT_SUFFIX, cut=True) if is_query and self.commit_bounds else None
        intent_ts = 0 if intent is None else self.visible_ts(intent, read_ts)
        if intent is not None and intent_ts > 0:
            intent = self.intent_header(prefix, intent)
            version = _intent_as_version(intent)
            if len(intent) == CUT_BYTES:  # Only its length shows that a row is cut, and an intent has a longer header.
                version = version.ljust(CUT_BYTES, b"\x00")
            versions = chain([(version_suffix(intent_ts), version)], versions)
        if self.ended is not None:
            versions = self.ended.with_tombstones(prefix, versions, start)
        for suffix, row in versions:
            commit_ts = version_commit_ts(suffix)
            if commit_ts <= after:
                return
            if cut:
                yield commit_ts, row
            elif intent is not None and commit_ts == intent_ts:
                yield commit_ts, _intent_as_version(whole_value(self.view, prefix, INTENT_SUFFIX, intent))
            else:
                yield commit_ts, whole_value(self.view, prefix, suffix, row)

    def visible_version(self, prefix: bytes, read_ts: int) -> int:
        """Return the version of the value that a query at `read_ts` sees, which may be that of an intent, or 0."""
        for commit_ts, row in self.history(prefix, read_ts, cut=True):
            return 0 if row[0] == TOMBSTONE else commit_ts
        return 0

    def visible_lease(self, prefix: bytes, read_ts: int) -> tuple[int, int]:
        """Return the result of `visible_version`, and the lease that this version names or else 0."""
        for commit_ts, row in self.history(prefix, read_ts, cut=True):
            return (0, 0) if row[0] == TOMBSTONE else (commit_ts, version_lease(row))
        return 0, 0

    def get_lease(self, prefix: bytes, read_ts: int) -> tuple[int, int]:
        """Return the committed version at `read_ts` and the lease that it names. Each is 0 if there is none."""
        seek = version_suffix(read_ts)
        found = self.view.first_row(prefix, cut=True)
        if found is not None and found[0] < seek:
            found = next(self.view.rows(prefix, seek, cut=True), None)
        if found is None or found[1][0] == TOMBSTONE:
            return 0, 0
        return version_commit_ts(found[0]), version_lease(found[1])

    def note_commit_bound(self, txn_id: bytes, bound: CommitBound) -> None:
        """Let queries pass or read the intents of a transaction."""
        bounds = self.commit_bounds = self.commit_bounds or {}
        bounds[txn_id] = max(bound, bounds.pop(txn_id, bound))
        if len(bounds) > REMEMBERED_TXNS_MAX:
            del bounds[next(iter(bounds))]

    def get_versioned(self, prefix: bytes, read_ts: int, cut: bool = False) -> tuple[bytes | None, int]:
        """Return the committed value at `read_ts` and its timestamp, or (None, 0) if the key is absent (rule K1)."""
        for suffix, row in self.view.rows(prefix, version_suffix(read_ts), cut=True):
            if cut:
                row = row[:CUT_BYTES]  # A memtable's row is whole, and its value would be copied.
            elif len(row) == CUT_BYTES:
                row = whole_value(self.view, prefix, suffix, row)
            return (None, 0) if row[0] == TOMBSTONE else (row[VALUE_BY_KIND[row[0]]], version_commit_ts(suffix))
        return None, 0

    # -- span scans --------------------------------------------------------------------------------------------------

    def scan_keys(self, first: bytes, last: bytes, reverse: bool = False) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Return (prefix, suffix, cut row) for the first row of each key in [first, last), descending if `reverse`."""
        return self.view.first_rows(first, last, reverse, cut=True)

    def _scan_for_garbage(
        self, first: bytes, last: bytes, multi_row: set[bytes]
    ) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Scan like `scan_keys`, and add each prefix with several rows to `multi_row` before the next is yielded."""
        while first < last:
            last_prefix, skipped = b"", 0
            for prefix, suffix, row in self.view.scan(first, last, cut=True):
                if prefix != last_prefix:
                    last_prefix, skipped = prefix, 0
                    yield prefix, suffix, row
                    continue
                multi_row.add(prefix)
                skipped += 1
                if skipped > ROWS_BEFORE_SEEK:
                    break
            else:
                return
            first = encoded_key_end(last_prefix)

    def scan_undeleted(
        self, first: bytes, last: bytes, ts: int, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Scan like `scan_keys`, but possibly without keys whose last write is a delete at or below `ts`."""
        if self._deleted is None:
            return self.scan_keys(first, last, reverse)
        return chain.from_iterable(self._scan_gaps(self._deleted.gaps(first, last, ts, reverse), reverse))

    def _scan_gaps(
        self, gaps: Iterator[tuple[bytes, bytes]], reverse: bool
    ) -> Iterator[Iterator[tuple[bytes, bytes, bytes]]]:
        for first, last in gaps:
            if last != encoded_key_end(first):
                yield self.scan_keys(first, last, reverse)
            elif (
                row := self.view.first_row(first, cut=True)
            ) is not None:  # A lookup of one key is cheaper than a scan.
                yield iter([(first, row[0], row[1])])

    def scan_changed(self, first: bytes, last: bytes, ts: int) -> Iterator[tuple[bytes, bytes, bytes]]:
        """Scan like `scan_keys`, but possibly without keys whose last write is at or below `ts`."""
        return chain.from_iterable(self._scan_changed_parts(first, last, ts))

    def _scan_changed_parts(self, first: bytes, last: bytes, ts: int) -> Iterator[Iterator[tuple[bytes, bytes, bytes]]]:
        if self.statistics.is_unchanged_since(ts):
            return
        for low, high in ((first, last),) if self._unchanged is None else self._unchanged.gaps(first, last, ts, False):
            yield self.scan_undeleted(low, high, ts)

    def note_deleted(self, span: CachedSpan) -> None:
        """Let later scans skip a span in which no key has a value."""
        self._deleted = self._deleted or self._new_cache()
        self._deleted.add(span)

    @property
    def has_deleted_spans(self) -> bool:
        """Whether a scan has called `note_deleted`."""
        return self._deleted is not None

    def is_between_deleted(self, first: bytes, prefix: bytes, last: bytes) -> bool:
        """Return whether [first, last) overlaps a span of `note_deleted` on each side of a key."""
        deleted = self._deleted
        if deleted is None or deleted.first_overlapping(first, prefix) is None:
            return False
        return deleted.first_overlapping(encoded_key_end(prefix), last) is not None

    def note_unchanged(self, span: CachedSpan) -> None:
        """Let later refreshes skip a span."""
        self._unchanged = self._unchanged or self._new_cache()
        self._unchanged.add(span)

    def blocks_in(self, cache: BlockCache) -> RangeBlocks:
        """Return the range's blocks, which hear of its writes from the first call on."""
        if self._blocks is None:
            self._blocks = RangeBlocks(cache)
            self._caches += (self._blocks,)
        return self._blocks

    def _new_cache(self) -> SpanCache:
        cache = SpanCache()
        self._caches += (cache,)
        return cache

    def forget_blocks(self) -> None:
        """Return the memory of all blocks to the node."""
        if self._blocks is not None:
            self._blocks.clear()

    def forget_spans(self) -> None:
        """Drop what scans have noted."""
        self.forget_blocks()
        self._blocks = None
        self._deleted = self._unchanged = None
        self._refreshed = None
        self._caches = ()

    def _exclude(self, prefix: bytes) -> None:
        """Take a key that gets a version or an intent out of the noted spans."""
        for cache in self._caches:
            cache.exclude(prefix, encoded_key_end(prefix))

    def refresh_span(
        self, start: bytes, end: bytes, start_ts: int, read_ts: int, txn_id: bytes, limit: int, is_query: bool = False
    ) -> RefreshResult:
        """Check up to `limit` keys of [start, end) for other transactions' writes in (start_ts, read_ts]."""
        if self.statistics.is_unchanged_since(start_ts, except_by=txn_id):
            return RefreshResult()
        changed_key, keys_scanned = None, 0
        start_suffix = version_suffix(start_ts)
        for prefix, suffix, row in self.scan_changed(encode_key(start), encode_key(end), start_ts):
            if keys_scanned >= limit:
                return RefreshResult(None, changed_key, decode_key(prefix), keys_scanned)
            keys_scanned += 1 if len(prefix) < HEAVY_KEY_BYTES else key_weight(prefix)
            if is_query:  # A command must stop at the same key on each replica, whichever rows that has cut.
                keys_scanned += len(row) // SKIMMED_BYTES_PER_KEY
            if suffix[0] == VERSION_KIND and suffix >= start_suffix:
                continue  # the newest version is at or below start_ts
            if suffix[0] == INTENT_KIND and row[_INTENT_FLAGS] & _FLAG_LARGE and row.startswith(txn_id):
                continue  # the prewrite has checked this key
            key = decode_key(prefix)
            intent_ts = self.refreshed_ts(row, read_ts, txn_id, is_query) if suffix[0] == INTENT_KIND else 0
            if intent_ts == BLOCKED:
                return RefreshResult(self.get_intent(key), changed_key, None, keys_scanned)
            if changed_key is None and (intent_ts > start_ts or self.has_changed(key, start_ts, read_ts, txn_id)):
                changed_key = key
        return RefreshResult(None, changed_key, None, keys_scanned)

    def refresh_span_again(
        self, start: bytes, end: bytes, start_ts: int, read_ts: int, txn_id: bytes, limit: int
    ) -> RefreshResult:
        """Answer like `refresh_span`, but skip what an earlier call for `txn_id` has found free of others' writes."""
        cache = self._refreshes_of(txn_id)
        gap = next(cache.gaps(encode_key(start), encode_key(end), start_ts, False), None)
        if gap is None:
            return RefreshResult()
        first, last = decode_key(gap[0]), decode_key(gap[1])
        result = self.refresh_span(first, last, start_ts, TIMESTAMP_MAX, txn_id, limit)
        if result.intent is not None or result.changed_key is not None:
            result = self.refresh_span(first, last, start_ts, read_ts, txn_id, limit, True)
        elif result.keys_scanned >= REFRESHED_SPANS_FEW or cache.span_count < REFRESHED_SPANS_FEW:
            cache.add(CachedSpan(gap[0], encode_key(result.resume_key or last), start_ts, 0))
        resume_key = result.resume_key or (last if last < end else None)
        return RefreshResult(result.intent, result.changed_key, resume_key, result.keys_scanned)

    def _refreshes_of(self, txn_id: bytes) -> SpanCache:
        refreshed = self._refreshed = self._refreshed or {}
        if txn_id not in refreshed:
            refreshed[txn_id] = self._new_cache()
            if len(refreshed) > REFRESHING_TXNS_MAX:
                self.forget_refreshes(next(iter(refreshed)))
        return refreshed[txn_id]

    def forget_refreshes(self, txn_id: bytes) -> None:
        """Drop what `refresh_span_again` has noted for a transaction."""
        if self._refreshed is not None and (cache := self._refreshed.pop(txn_id, None)) is not None:
            self._caches = tuple([each for each in self._caches if each is not cache])

    def gc_candidates(self, first: bytes, last: bytes, limit: int) -> tuple[list[bytes], bytes | None]:
        """Scan up to `limit` keys, and return the prefixes that may have garbage and the prefix to resume at, if any.

        Most keys have a single live version, and are ruled out without a lookup of their own.
        """
        multi_row: set[bytes] = set()
        first_rows: list[tuple[bytes, bytes, bytes]] = []
        resume_prefix = None
        for first_row in self._scan_for_garbage(first, last, multi_row):
            if limit <= 0:
                resume_prefix = first_row[0]
                break
            first_rows.append((first_row[0], first_row[1], first_row[2][:1]))
            limit -= key_weight(first_row[0])
        candidates = [
            prefix
            for prefix, suffix, row in first_rows
            if prefix in multi_row or suffix[0] != VERSION_KIND or row[:1] == _TOMBSTONE
        ]
        return candidates, resume_prefix

    def max_timestamp(self, first: bytes, last: bytes) -> int:
        """Return the largest timestamp in any row of [first, last). This reads all of the rows."""
        max_ts = 0
        for _, suffix, row in self.view.scan(first, last, cut=True):
            kind = suffix[0]
            if kind == VERSION_KIND:
                max_ts = max(max_ts, version_commit_ts(suffix))
            elif kind == INTENT_KIND:
                max_ts = max(max_ts, intent_start_ts(row), intent_commit_ts(row))
            elif suffix.startswith(SPAN_RECORD_SUFFIX):
                max_ts = max(max_ts, record_start_ts(row))
            elif suffix != DEADLINE_SUFFIX:  # a transaction record or rollback record, which holds only timestamps
                max_ts = max(
                    max_ts, *(int.from_bytes(row[offset : offset + 8], "big") for offset in range(0, len(row), 8))
                )
        return max_ts

    def newest_writes(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, int, bytes | None, bool]]:
        """Yield the prefix of each key in a span, with the timestamp and the value of its intent or newest version.

        The last field is true for an intent.
        """
        for prefix, suffix, row in self.view.first_rows(first, last):
            if suffix[0] == VERSION_KIND:
                yield prefix, version_commit_ts(suffix), version_value(row), False
            elif suffix[0] == INTENT_KIND:
                yield prefix, intent_commit_ts(row), _intent_value(row), True
            else:
                yield prefix, self.intent_and_latest(prefix)[1], self.get(prefix, TIMESTAMP_MAX)[1], False

    # -- writes, made only while a command is applied ----------------------------------------------------------------

    def put_version(
        self, prefix: bytes, commit_ts: int, txn_id: bytes, value: bytes | None, replaced_bytes: int | None = None
    ) -> None:
        """Write a version of the key at `commit_ts`. A value of None writes a tombstone.

        `replaced_bytes` is the size of the row with the key's value, or 0 if there is none. It saves a lookup.
        """
        if replaced_bytes is None:
            self._count_replaced(prefix, commit_ts)
        elif replaced_bytes:
            self.statistics.add_garbage(replaced_bytes, commit_ts)
        self._write_version(prefix, commit_ts, txn_id, value)

    def _write_version(self, prefix: bytes, commit_ts: int, txn_id: bytes, value: bytes | None) -> None:
        row = _TOMBSTONE + txn_id if value is None else _LIVE + txn_id + value
        self.view.put(prefix, version_suffix(commit_ts), row)
        statistics = self.statistics
        size = len(prefix) + _VERSION_SUFFIX_BYTES + len(row)
        statistics.added_bytes += size
        if commit_ts > statistics.newest_write:
            statistics.newest_write = commit_ts
        if value is None:
            statistics.add_garbage(size, commit_ts)
        if self._caches:
            self._exclude(prefix)
        if self.observer is not None:
            self.observer.on_version(prefix, commit_ts, txn_id, value)

    def put_versions(
        self,
        writes: Sequence[tuple[bytes, bytes | None]],
        commit_ts: int,
        txn_id: bytes,
        heads: list[bytes] | None = None,
    ) -> None:
        """Write a version of each of the ascending range keys, as `put_version` would, but in one call of the store."""
        prefixes = encode_keys([write[0] for write in writes])
        self._count_all_replaced(prefixes, heads or self.view.first_heads(prefixes), commit_ts)
        self._write_versions(prefixes, [write[1] for write in writes], commit_ts, txn_id)

    def put_tombstones(self, head_by_prefix: dict[bytes, bytes], commit_ts: int, txn_id: bytes) -> None:
        """Delete ascending keys like `put_versions`, for a caller that has just looked up their `first_heads`."""
        prefixes = list(head_by_prefix)
        self._count_all_replaced(prefixes, list(head_by_prefix.values()), commit_ts)
        self._write_versions(prefixes, [None] * len(prefixes), commit_ts, txn_id)

    def _write_versions(self, prefixes: list[bytes], values: list[bytes | None], commit_ts: int, txn_id: bytes) -> None:
        live, tombstone = _LIVE + txn_id, _TOMBSTONE + txn_id
        rows = [tombstone if value is None else live + value for value in values]
        self._put_many(prefixes, version_suffix(commit_ts), rows)
        self.statistics.newest_write = max(self.statistics.newest_write, commit_ts)
        if None in values:
            lengths = [len(prefix) for prefix, value in zip(prefixes, values, strict=True) if value is None]
            size = sum(lengths) + len(lengths) * (_VERSION_SUFFIX_BYTES + len(tombstone))
            self.statistics.add_garbage(size, commit_ts)
        observer = self.observer
        if observer is not None:
            for prefix, value in zip(prefixes, values, strict=True):
                observer.on_version(prefix, commit_ts, txn_id, value)

    def _count_replaced(self, prefix: bytes, commit_ts: int) -> None:
        """Count the key's value as garbage, if it has one."""
        latest = self.view.first_row(prefix, cut=True)
        if latest is not None and latest[0][0] != VERSION_KIND:
            latest = next(self.view.rows(prefix, VERSION_SUFFIX, cut=True), None)
        if latest is not None and latest[1][0] != TOMBSTONE:
            size = whole_size(self.view, prefix, latest[0], latest[1])
            self.statistics.add_garbage(len(prefix) + _VERSION_SUFFIX_BYTES + size, commit_ts)

    def _count_all_replaced(self, prefixes: list[bytes], heads: list[bytes], commit_ts: int) -> None:
        size = 0
        for prefix, head in compress(zip(prefixes, heads, strict=True), heads):
            if head[0] != VERSION_KIND:
                self._count_replaced(prefix, commit_ts)
            elif head[HEAD_FIRST_BYTE] != TOMBSTONE:
                size += len(prefix) + _VERSION_SUFFIX_BYTES + int.from_bytes(head[HEAD_VALUE_SIZE], "big")
        if size:
            self.statistics.add_garbage(size, commit_ts)

    def put_intent(self, intent: Intent, value: bytes | None, replaced_bytes: int | None = None) -> None:
        """Write an intent. A value of None stands for a deletion. `replaced_bytes` is as for `put_version`."""
        prefix = encode_key(intent.key)
        if replaced_bytes is None:
            self._count_replaced(prefix, intent.commit_ts)
        elif replaced_bytes:
            self.statistics.add_garbage(replaced_bytes, intent.commit_ts)
        self.statistics.add_intents(intent.txn_id, intent.start_ts, 1)
        if value is not None and len(value) > self.largest_intent:
            self.largest_intent = len(value)
        self._put(prefix, INTENT_SUFFIX, _encode_intent(intent, value))
        if self._caches:
            self._exclude(prefix)
        if self.observer is not None:
            _report_intent(self.observer, intent.key, intent)

    def put_intents(self, first: Intent, keys: list[bytes], values: list[bytes | None]) -> None:
        """Write an intent like `first` on each of the ascending keys, none of which is the primary."""
        live, deletion = _encode_intent(first, b""), _encode_intent(first, None)
        prefixes = encode_keys(keys)
        self._count_all_replaced(prefixes, self.view.first_heads(prefixes), first.commit_ts)
        self.statistics.add_intents(first.txn_id, first.start_ts, len(keys))
        self.largest_intent = max(self.largest_intent, max(map(len, filter(None, values)), default=0))
        self._put_many(prefixes, INTENT_SUFFIX, [deletion if each is None else live + each for each in values])
        if self.observer is not None:
            for key in keys:
                _report_intent(self.observer, key, first)

    def resolve_intent(self, key: bytes, txn_id: bytes, commit_ts: int) -> bool:
        """Commit the transaction's intent at `commit_ts`, or remove it if that is 0. Returns whether it existed."""
        prefix = encode_key(key)
        row = self.view.get(prefix, INTENT_SUFFIX, cut=not commit_ts)
        if row is None or row[:TXN_ID_BYTES] != txn_id:
            return False
        self._delete(prefix, INTENT_SUFFIX, row)
        self.statistics.remove_intents(intent_start_ts(row), 1)
        if self.commit_bounds and not row[_INTENT_FLAGS] & _FLAG_LARGE:
            self.commit_bounds.pop(txn_id, None)
        if self.observer is not None:
            self.observer.on_intent_removed(key, txn_id)
        if commit_ts:
            self._write_version(prefix, commit_ts, txn_id, _intent_value(row))
            if row[_INTENT_FLAGS] & _FLAG_NAMED:
                self.name_version(prefix, commit_ts, intent_lease(row), _named_kind(row))
        return True

    def commit_intents(self, keys: Sequence[bytes], txn_id: bytes, commit_ts: int) -> list[bytes]:
        """Commit the transaction's intents on ascending keys, like `resolve_intent`. Returns the keys that had one."""
        size = 0
        committed: list[bytes] = []
        values: list[bytes | None] = []
        named: list[tuple[bytes, int, int]] = []
        header, is_deletion = b"", False  # Most intents of a transaction differ only in their values.
        for key, row in zip(keys, self.view.get_many(encode_keys(keys), INTENT_SUFFIX), strict=True):
            if row is None or not row.startswith(txn_id):
                continue
            if not header or not row.startswith(header):
                value = _intent_value(row)
                header, is_deletion = row[: len(row) - len(value or b"")], value is None
            committed.append(key)
            if row[_INTENT_FLAGS] & _FLAG_NAMED:
                named.append((key, intent_lease(row), _named_kind(row)))
            values.append(None if is_deletion else row[len(header) :])
            size += len(INTENT_SUFFIX) + len(row)
            if self.observer is not None:
                self.observer.on_intent_removed(key, txn_id)
        if committed:
            prefixes = encode_keys(committed)
            self.view.put_many(prefixes, INTENT_SUFFIX, [None] * len(prefixes))
            self.statistics.added_bytes -= size + sum(map(len, prefixes))
            self.statistics.remove_intents(intent_start_ts(header), len(committed))
            self._write_versions(prefixes, values, commit_ts, txn_id)
        for key, lease_id, kind in named:
            self.name_version(encode_key(key), commit_ts, lease_id, kind)
        return committed

    def name_version(self, prefix: bytes, commit_ts: int, lease_id: int, kind: int = ATTACHED) -> None:
        """Let the key's newest version, which is at `commit_ts`, name a lease unless it does already (rule E10).

        The only tombstone that is named is that of the lease's record. It erases the checkpoint instead (rule E15).
        """
        suffix = version_suffix(commit_ts)
        row = self.view.get(prefix, suffix)
        assert row is not None, "only a stored version can name a lease"
        if row[0] == TOMBSTONE:
            self.set_deadline(decode_key(prefix), None)
        elif row[0] == PLAIN:
            self.view.put(prefix, suffix, with_lease(row, kind, lease_id))
            self.statistics.added_bytes += LEASE_ID_BYTES
            # An intent of a killed run can be resolved below an ending.
            if self.ended is not None and (ended_at := self.ended.ended_at(prefix, commit_ts, lease_id)) != NEVER:
                self.statistics.add_garbage(len(prefix) + len(suffix) + len(row) + LEASE_ID_BYTES, ended_at)
                if self.observer is not None:
                    self.observer.on_version(prefix, ended_at, ending_txn_id(ended_at), None)

    def name_intent(self, prefix: bytes, txn_id: bytes, lease_id: int, is_kept: bool = False) -> None:
        """Let the transaction's intent, if the key has it, name the lease of the version that it will become."""
        row = self.view.get(prefix, INTENT_SUFFIX)
        if row is None or not row.startswith(txn_id) or row[_INTENT_FLAGS] & _FLAG_NAMED:
            return
        value = _intent_value(row) or b""
        flags = bytes((row[_INTENT_FLAGS] | _FLAG_NAMED | (_FLAG_KEPT if is_kept else 0),))
        header = row[:_INTENT_FLAGS] + flags + row[_INTENT_FLAGS + 1 : len(row) - len(value)]
        self.view.put(prefix, INTENT_SUFFIX, header + lease_id.to_bytes(LEASE_ID_BYTES, "big") + value)
        self.statistics.added_bytes += LEASE_ID_BYTES

    @property
    def stored(self) -> StateView:
        """The rows without the tombstones of endings."""
        return self.view if self.ended is None else self.ended.stored

    @property
    def endings(self) -> Sequence[Ending]:
        """The range's endings, in ascending order (rule E14)."""
        return () if self.ended is None else self.ended.endings

    def set_endings(self, endings: Sequence[Ending]) -> None:
        """Replace the endings, and let `statistics` cover their timestamps."""
        stored = self.stored
        self.ended = EndedView(stored, endings) if endings else None
        self.view = stored if self.ended is None else self.ended
        self.packed_endings = b"".join([each.pack() for each in endings])
        if endings:
            self.statistics.add_garbage(0, endings[0].ts)
            self.statistics.newest_write = max(self.statistics.newest_write, endings[-1].ts)

    def get_txn_record(self, primary: bytes, txn_id: bytes) -> int | None:
        """Return the commit timestamp in the transaction record, 0 if it is aborted, or None if there is no record."""
        row = self.view.get(encode_key(primary), TXN_RECORD_SUFFIX + txn_id)
        return None if row is None else int(_TXN_RECORD.unpack(row)[1])

    def txn_status(self, primary: bytes, txn_id: bytes, start_ts: int) -> int | None:
        """Return the transaction's commit timestamp, 0 if it is aborted, or None if it is undecided.

        The transaction record decides. Without one, the transaction's version of the primary key proves the commit.
        """
        commit_ts = self.get_txn_record(primary, txn_id)
        return self.find_commit_ts(primary, txn_id, start_ts) or None if commit_ts is None else commit_ts

    def put_txn_record(self, primary: bytes, txn_id: bytes, start_ts: int, commit_ts: int) -> None:
        """Write the transaction record, which is final. A `commit_ts` of 0 means aborted."""
        self._put_record(encode_key(primary), TXN_RECORD_SUFFIX + txn_id, _TXN_RECORD.pack(start_ts, commit_ts))

    def put_rollback_record(self, key: bytes, txn_id: bytes, start_ts: int) -> None:
        """Write a rollback record, which prevents the transaction from ever writing this key."""
        if self.view.get(encode_key(key), ROLLBACK_SUFFIX + txn_id) is None:
            self._put_record(encode_key(key), ROLLBACK_SUFFIX + txn_id, _ROLLBACK_RECORD.pack(start_ts))

    def put_span_record(
        self, primary: bytes, txn_id: bytes, start_ts: int, spans: tuple[tuple[bytes, bytes], ...]
    ) -> None:
        """Write the record of the spans in which a large transaction may have intents (rule B1)."""
        self._put_record(
            encode_key(primary), SPAN_RECORD_SUFFIX + txn_id, start_ts.to_bytes(8, "big") + encode_plain(spans)
        )

    def get_deadline(self, key: bytes) -> bytes | None:
        """Return the value of the key's deadline row, if it has one."""
        row = self.view.get(encode_key(key), DEADLINE_SUFFIX)
        return None if row is None else row[len(_NEVER_EXPIRES) :]

    def set_deadline(self, key: bytes, value: bytes | None) -> None:
        """Replace the key's deadline row, or with None delete it."""
        prefix = encode_key(key)
        row = self.view.get(prefix, DEADLINE_SUFFIX)
        if row is not None:
            self._delete(prefix, DEADLINE_SUFFIX, row)
        if value is not None:
            self._put(prefix, DEADLINE_SUFFIX, _NEVER_EXPIRES + value)

    def has_span_record(self, primary: bytes, txn_id: bytes) -> bool:
        """Return whether a large transaction has begun, and its intents are not known to be resolved."""
        return self.view.get(encode_key(primary), SPAN_RECORD_SUFFIX + txn_id) is not None

    def get_span_record(self, primary: bytes, txn_id: bytes) -> tuple[tuple[bytes, bytes], ...]:
        """Return the spans of a large transaction, or none if it has no span record."""
        row = self.view.get(encode_key(primary), SPAN_RECORD_SUFFIX + txn_id)
        return () if row is None else tuple([(start, end) for start, end in decode_plain(row[8:])])

    def delete_span_record(self, primary: bytes, txn_id: bytes) -> None:
        """Remove the span record of a large transaction, if it has one."""
        prefix, suffix = encode_key(primary), SPAN_RECORD_SUFFIX + txn_id
        if (row := self.view.get(prefix, suffix)) is not None:
            self._delete(prefix, suffix, row)

    def collect_garbage(self, prefix: bytes, safe_point: int, limit: int) -> tuple[int, bool]:
        """Delete about `limit` of a key's expired rows at most (rule F5). Returns (rows deleted, whether it is done).

        The newest version at or below `safe_point` is kept, unless it is a tombstone and all older versions are gone.
        A version that an ending has deleted by then counts as that tombstone.
        """
        garbage = list(islice(self._expired_records(prefix, safe_point), limit))
        latest: list[tuple[bytes, bytes]] = []
        more = len(garbage) == limit
        if not more:
            for suffix, row in self.stored.rows(prefix, version_suffix(safe_point), cut=True):
                if not latest:
                    latest.append((suffix, row))
                elif len(garbage) < limit:
                    garbage.append((suffix, row[:CUT_BYTES]))
                else:
                    more = True
                    break
            if latest and not more and self._is_deleted(prefix, latest[0][1], safe_point):
                garbage += latest
        size = 0
        for suffix, row in garbage:
            size += len(prefix) + len(suffix) + whole_size(self.view, prefix, suffix, row)
            self.view.delete(prefix, suffix)
        self.statistics.remove_garbage(size)
        return len(garbage), not more

    def garbage_limit(self, prefix: bytes, safe_point: int, limit: int) -> int:
        """Lower the `limit` of `collect_garbage`, so that it deletes about CLEARED_BYTES_MAX at most."""
        size = 0
        versions = self.stored.rows(prefix, version_suffix(safe_point), cut=True)
        for count, (suffix, row) in enumerate(islice(versions, 1, limit), 1):
            size += whole_size(self.view, prefix, suffix, row)
            if size >= CLEARED_BYTES_MAX:
                return count
        return limit

    def _is_deleted(self, prefix: bytes, row: bytes, ts: int) -> bool:
        """Return whether a key has no value at `ts`, where `row` is its newest stored version."""
        if row[0] >= ATTACHED:
            _, row = next(self.history(prefix, ts, cut=True, is_query=False))
        return row[0] == TOMBSTONE

    def deleted_at(self, prefix: bytes, suffix: bytes, row: bytes) -> int:
        """Return the timestamp of a stored tombstone, or that of the ending which covers a version, or NEVER."""
        if row[0] == TOMBSTONE:
            return version_commit_ts(suffix)
        if self.ended is None:
            return NEVER
        return self.ended.ended_at(prefix, version_commit_ts(suffix), version_lease(row))

    def _expired_records(self, prefix: bytes, safe_point: int) -> Iterator[tuple[bytes, bytes]]:
        """Yield the key's records of all three kinds whose `start_ts` is at or below `safe_point`."""
        for suffix, row in self.view.rows(prefix, TXN_RECORD_SUFFIX, cut=True):
            if suffix[0] == VERSION_KIND:
                return
            if record_start_ts(row) <= safe_point:
                yield suffix, row

    def clear_span(self, first: bytes, last: bytes, safe_point: int, limit: int) -> tuple[int, bytes | None]:
        """Delete about `limit` rows of a dropped span. Returns their number, and the prefix to resume at, if any.

        It stops at an intent or any row above `safe_point`, which may still decide a transaction (rule DR2). A key's
        newest version goes last, so that an older one never becomes visible.
        """
        expired_suffix = version_suffix(safe_point)
        cleared: list[tuple[bytes, bytes, bytes]] = []
        resume_prefix = None
        size = 0
        for found in self.view.scan(first, last, cut=True):
            prefix, suffix, row = found
            if suffix < expired_suffix and not _is_expired_record(suffix, row, safe_point):
                resume_prefix = prefix
                break
            if (limit <= 0 or size >= CLEARED_BYTES_MAX) and len(cleared) > 1:  # One of the rows may have to stay.
                resume_prefix = prefix
                break
            cleared.append(found)
            size += whole_size(self.view, prefix, suffix, row)
            limit -= 1 if len(prefix) < HEAVY_KEY_BYTES else key_weight(prefix)
        if resume_prefix is not None:
            newest = bisect_left(cleared, (resume_prefix, VERSION_SUFFIX, b""))
            del cleared[newest : newest + 1]
        for prefix, suffix, row in cleared:
            self._delete(prefix, suffix, row)
        self.statistics.on_cleared()
        if cleared:
            self.view.note_empty(first, resume_prefix or last)
        if self._blocks is not None:  # The other noted spans stay true when rows vanish.
            self._blocks.remove(first, last)
        return len(cleared), resume_prefix

    def _put(self, prefix: bytes, suffix: bytes, row: bytes) -> None:
        self.view.put(prefix, suffix, row)
        self.statistics.added_bytes += len(prefix) + len(suffix) + len(row)

    def _put_record(self, prefix: bytes, suffix: bytes, row: bytes) -> None:
        self._put(prefix, suffix, row)
        self.statistics.add_garbage(len(prefix) + len(suffix) + len(row), record_start_ts(row))

    def _put_many(self, prefixes: list[bytes], suffix: bytes, rows: list[bytes]) -> None:
        """Write a version or an intent for each of one or more ascending prefixes."""
        self.view.put_many(prefixes, suffix, rows)
        self.statistics.added_bytes += sum(map(len, prefixes)) + sum(map(len, rows)) + len(suffix) * len(rows)
        for cache in self._caches:
            cache.exclude_all(prefixes)

    def _delete(self, prefix: bytes, suffix: bytes, row: bytes) -> None:
        self.statistics.added_bytes -= len(prefix) + len(suffix) + whole_size(self.view, prefix, suffix, row)
        self.view.delete(prefix, suffix)
