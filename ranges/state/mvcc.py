"""The rows of a range: versions, intents, verdicts and bars, over the node's map of bytes.

Owns how they are written down, what a key says at a timestamp, and the range's size in bytes. A key's rows are met
in this order: the intent, then verdicts and bars, then the versions, newest first. Of verdicts and bars there may be
thousands, since they are kept as long as old versions are: who looks for something else seeks past them.
Does not own the order of checks (txn/requests/write.py) nor floors (ranges/state/timestamp_cache.py). Read next: ranges/state/state_machine.py.
"""

from collections.abc import Iterator
from itertools import islice
from struct import Struct
from typing import Final, NamedTuple

from argosy.node.protocol.state_machine import StateView
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import (
    INTENT_KIND,
    INTENT_SUFFIX,
    ROLLBACK_SUFFIX,
    TXN_RECORD_SUFFIX,
    VERSION_KIND,
    VERSION_SUFFIX,
    decode_key,
    encode_key,
    encoded_key_end,
    version_commit_ts,
    version_suffix,
)
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX

_INTENT_HEADER: Final = Struct(">16sQQQBHI")  # id, S, age, C_k, flags, length of the primary, number of keys
_KEY_LENGTH: Final = Struct(">H")
_TXN_RECORD: Final = Struct(">QQ")  # S, C (0: aborted)
_ROLLBACK_RECORD: Final = Struct(">Q")  # S
_INTENT_COMMIT_TS: Final = slice(32, 40)
_INTENT_START_TS: Final = slice(16, 24)
_FLAG_DELETED: Final = 1
_FLAG_READS_IN_WRITE_SET: Final = 2
_LIVE: Final = b"\x00"  # a version's row begins so, or, if it deletes, with _GONE; then its attempt's id and the value
_TOMBSTONE: Final = b"\x01"
VERSION_TXN_ID: Final = slice(1, 1 + TXN_ID_BYTES)
VERSION_VALUE: Final = slice(1 + TXN_ID_BYTES, None)
ROWS_BEFORE_SEEK: Final = 8  # rows of one head to step over before a fresh seek is cheaper


def intent_commit_ts(row: bytes) -> int:
    """C_k of an intent's row."""
    return int.from_bytes(row[_INTENT_COMMIT_TS], "big")


def intent_start_ts(row: bytes) -> int:
    """S of an intent's row."""
    return int.from_bytes(row[_INTENT_START_TS], "big")


def decode_intent(key: bytes, row: bytes) -> Intent:
    """An intent as it travels, without its value."""
    txn_id, start_ts, priority, commit_ts, flags, length, count = _INTENT_HEADER.unpack_from(row)
    offset = _INTENT_HEADER.size + length
    primary = row[_INTENT_HEADER.size : offset]
    keys = []
    for _ in range(count):
        length = _KEY_LENGTH.unpack_from(row, offset)[0]
        keys.append(row[offset + 2 : offset + 2 + length])
        offset += 2 + length
    return Intent(
        key, txn_id, start_ts, priority, commit_ts, primary, tuple(keys), bool(flags & _FLAG_READS_IN_WRITE_SET)
    )


def _encode_intent(intent: Intent, value: bytes | None) -> bytes:
    flags = (_FLAG_DELETED if value is None else 0) | (_FLAG_READS_IN_WRITE_SET if intent.reads_in_write_set else 0)
    parts = [
        _INTENT_HEADER.pack(
            intent.txn_id,
            intent.start_ts,
            intent.priority,
            intent.commit_ts,
            flags,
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
    return row[offset:]


class RefreshResult(NamedTuple):
    """What happened in a part of V beside an attempt: the first foreign intent in its way, the first key with a foreign
    version; where to go on, if not all was looked at; how many keys of spans were."""

    intent: Intent | None = None
    changed_key: bytes | None = None
    resume_key: bytes | None = None
    keys_scanned: int = 0


class MvccStorage:
    """The rows of one range.

    1. At most one intent stands on a key, and a key's versions differ in their timestamps.
    2. `size` is the bytes of all rows, tails and heads counted; the same on every replica.
    """

    __slots__ = ("size", "view")

    def __init__(self, view: StateView) -> None:
        self.view = view
        self.size = 0

    # -- looking at one key ----------------------------------------------------------------------------------------

    def intent_and_latest(self, prefix: bytes) -> tuple[bytes | None, int]:
        """(the intent's row or None, the newest version's timestamp or 0)."""
        first = self.view.first_row(prefix)
        if first is None:
            return None, 0
        if first[0][0] == VERSION_KIND:
            return None, version_commit_ts(first[0])
        intent = first[1] if first[0][0] == INTENT_KIND else None
        for suffix, _ in self.view.rows(prefix, VERSION_SUFFIX):
            return intent, version_commit_ts(suffix)
        return intent, 0

    def check_write(self, prefix: bytes, txn_id: bytes, min_ts: int) -> tuple[int, bool, bytes | None, int]:
        """All that a write asks of a key, in a look, or a walk where that is not all, for the attempt `name`.

        Returns (its own version's timestamp at or above `least` or 0, is it barred, the intent's row or None,
        the newest version's timestamp or 0). Once its own version is found the rest is not looked for.
        """
        first = self.view.first_row(prefix)
        if first is None:
            return 0, False, None, 0
        if first[0][0] == VERSION_KIND:
            commit_ts = TIMESTAMP_MAX - int.from_bytes(first[0][1:], "big")  # in the open: every write passes here
            if commit_ts < min_ts:
                return 0, False, None, commit_ts
            start, intent, rolled_back = b"", None, False
        else:
            start, intent = VERSION_SUFFIX, first[1] if first[0][0] == INTENT_KIND else None
            rolled_back = self.view.get(prefix, ROLLBACK_SUFFIX + txn_id) is not None
        latest = 0
        for suffix, row in self.view.rows(prefix, start):
            commit_ts = version_commit_ts(suffix)
            if not latest:
                latest = commit_ts
            if commit_ts < min_ts:
                break
            if row[VERSION_TXN_ID] == txn_id:
                return commit_ts, rolled_back, intent, latest
        return 0, rolled_back, intent, latest

    def writers_since(self, prefix: bytes, min_ts: int) -> dict[bytes, int]:
        """Whose versions of the key stand at or above `least`, and where."""
        found: dict[bytes, int] = {}
        for suffix, row in self.view.rows(prefix, VERSION_SUFFIX):
            commit_ts = version_commit_ts(suffix)
            if commit_ts < min_ts:
                break
            found[row[VERSION_TXN_ID]] = commit_ts
        return found

    def get_intent(self, key: bytes) -> Intent | None:
        """The intent on the key, if one stands."""
        row = self.view.get(encode_key(key), INTENT_SUFFIX)
        return None if row is None else decode_intent(key, row)

    def find_commit_ts(self, key: bytes, txn_id: bytes, min_ts: int) -> int:
        """The timestamp of a version by this attempt at or above `least`, or 0."""
        for suffix, row in self.view.rows(encode_key(key), VERSION_SUFFIX):
            commit_ts = version_commit_ts(suffix)
            if commit_ts < min_ts:
                break
            if row[VERSION_TXN_ID] == txn_id:
                return commit_ts
        return 0

    def has_changed(self, key: bytes, start_ts: int, read_ts: int, txn_id: bytes = b"") -> bool:
        """Is there a version in (after, at], by any attempt but `name`?"""
        for suffix, row in self.view.rows(encode_key(key), version_suffix(read_ts)):
            if version_commit_ts(suffix) <= start_ts:
                break
            if row[VERSION_TXN_ID] != txn_id:
                return True
        return False

    def get(self, prefix: bytes, read_ts: int) -> tuple[bytes | None, bytes | None]:
        """R3 and R4: (the row of an intent with C_k <= at, or None; else the value at `at`, None if there is none)."""
        seek = version_suffix(read_ts)
        first = self.view.first_row(prefix)
        if first is None:
            return None, None
        suffix, row = first
        if suffix[0] == VERSION_KIND and suffix >= seek:  # no walk for what most readers find
            return None, (None if row[0] else row[VERSION_VALUE])
        if suffix[0] == INTENT_KIND and intent_commit_ts(row) <= read_ts:
            return row, None
        for _, row in self.view.rows(prefix, seek):
            return None, (None if row[0] else row[VERSION_VALUE])
        return None, None

    # -- looking at a span -----------------------------------------------------------------------------------------

    def scan_keys(
        self, first: bytes, last: bytes, reverse: bool = False, multi_row: set[bytes] | None = None
    ) -> Iterator[tuple[bytes, bytes, bytes]]:
        """(head, first tail, its row) of every head with first <= head < last; descending if `reverse`.

        A key with many rows costs a seek, so that old versions of one key never hold up a walk over many. `several` is
        told the heads that have more than one, each before the next head comes.
        """
        while first < last:
            seen, skipped = b"", 0
            for each, suffix, row in self.view.scan(first, last, reverse):
                if each != seen:
                    seen, skipped = each, 0
                    yield each, suffix, row
                    continue
                if multi_row is not None:
                    multi_row.add(each)
                skipped += 1
                if skipped > ROWS_BEFORE_SEEK:
                    break
            else:
                return
            first, last = (first, seen) if reverse else (encoded_key_end(seen), last)

    def refresh_span(
        self, start: bytes, end: bytes, start_ts: int, read_ts: int, txn_id: bytes, limit: int
    ) -> RefreshResult:
        """In the span [start, end), or its first `most` keys, in (after, at] and beside the attempt `name`."""
        found, keys_scanned = None, 0
        unchanged = version_suffix(start_ts)
        for each, suffix, row in self.scan_keys(encode_key(start), encode_key(end)):
            if keys_scanned == limit:
                return RefreshResult(None, found, decode_key(each), keys_scanned)
            keys_scanned += 1
            if suffix[0] == VERSION_KIND and suffix >= unchanged:
                continue  # its newest version was there before
            key = decode_key(each)
            if suffix[0] == INTENT_KIND and row[:TXN_ID_BYTES] != txn_id and intent_commit_ts(row) <= read_ts:
                return RefreshResult(decode_intent(key, row), found, None, keys_scanned)
            if found is None and self.has_changed(key, start_ts, read_ts, txn_id):
                found = key
        return RefreshResult(None, found, None, keys_scanned)

    def gc_candidates(self, first: bytes, last: bytes, limit: int) -> tuple[list[bytes], bytes | None]:
        """Of the next `most` heads those of which something may go one day, and the head behind them, if there is one.

        Most keys are a single value, and cost no look of their own.
        """
        multi_row: set[bytes] = set()
        seen = list(islice(self.scan_keys(first, last, multi_row=multi_row), limit + 1))
        found = [
            each
            for each, suffix, row in seen[:limit]
            if each in multi_row or suffix[0] != VERSION_KIND or row[:1] == _TOMBSTONE
        ]
        return found, seen[limit][0] if len(seen) > limit else None

    def max_timestamp(self, first: bytes, last: bytes) -> int:
        """The largest timestamp in any row with first <= head < last; reads all of them."""
        found = 0
        for _, suffix, row in self.view.scan(first, last):
            kind = suffix[0]
            if kind == VERSION_KIND:
                found = max(found, version_commit_ts(suffix))
            elif kind == INTENT_KIND:
                found = max(found, intent_start_ts(row), intent_commit_ts(row))
            else:  # a verdict or a bar
                found = max(
                    found, *(int.from_bytes(row[offset : offset + 8], "big") for offset in range(0, len(row), 8))
                )
        return found

    # -- changing (only from inside apply) -------------------------------------------------------------------------

    def put_version(self, prefix: bytes, commit_ts: int, txn_id: bytes, value: bytes | None) -> None:
        """A version of the key at `commit`; None is a deletion."""
        row = _TOMBSTONE + txn_id if value is None else _LIVE + txn_id + value
        self.view.put(prefix, version_suffix(commit_ts), row)
        self.size += len(prefix) + len(row) + 9

    def put_intent(self, intent: Intent, value: bytes | None) -> None:
        """The intent stands on its key from now on."""
        self._put(encode_key(intent.key), INTENT_SUFFIX, _encode_intent(intent, value))

    def resolve_intent(self, key: bytes, txn_id: bytes, commit_ts: int) -> bool:
        """The attempt's intent on the key becomes a version at `commit`, or goes if that is 0. Was it there?"""
        prefix = encode_key(key)
        row = self.view.get(prefix, INTENT_SUFFIX)
        if row is None or row[:TXN_ID_BYTES] != txn_id:
            return False
        self._delete(prefix, INTENT_SUFFIX, row)
        if commit_ts:
            self.put_version(prefix, commit_ts, txn_id, _intent_value(row))
        return True

    def get_txn_record(self, primary: bytes, txn_id: bytes) -> int | None:
        """The attempt's verdict: C, 0 for aborted, None if there is none."""
        row = self.view.get(encode_key(primary), TXN_RECORD_SUFFIX + txn_id)
        return None if row is None else int(_TXN_RECORD.unpack(row)[1])

    def txn_status(self, primary: bytes, txn_id: bytes, start_ts: int) -> int | None:
        """What the primary says of the attempt that began at `start`: its verdict, else its version's C."""
        found = self.get_txn_record(primary, txn_id)
        return self.find_commit_ts(primary, txn_id, start_ts) or None if found is None else found

    def put_txn_record(self, primary: bytes, txn_id: bytes, start_ts: int, commit_ts: int) -> None:
        """The attempt's verdict, which is final."""
        self._put(encode_key(primary), TXN_RECORD_SUFFIX + txn_id, _TXN_RECORD.pack(start_ts, commit_ts))

    def put_rollback_record(self, key: bytes, txn_id: bytes, start_ts: int) -> None:
        """The attempt may never write this key."""
        if self.view.get(encode_key(key), ROLLBACK_SUFFIX + txn_id) is None:
            self._put(encode_key(key), ROLLBACK_SUFFIX + txn_id, _ROLLBACK_RECORD.pack(start_ts))

    def collect_garbage(self, prefix: bytes, safe_point: int, limit: int) -> tuple[int, bool]:
        """F5 for one key: remove what `safe` lets go, at most `limit` rows: (rows removed, is the key done?).

        Of the versions at or below `safe` the newest stays, unless it is a deletion and all older ones have gone.
        """
        garbage = list(islice(self._expired_records(prefix, safe_point), limit))
        latest: list[tuple[bytes, bytes]] = []
        more = len(garbage) == limit
        if not more:
            for suffix, row in self.view.rows(prefix, version_suffix(safe_point)):
                if not latest:
                    latest.append((suffix, row))
                elif len(garbage) < limit:
                    garbage.append((suffix, row))
                else:
                    more = True
                    break
            if latest and latest[0][1][0] and not more:
                garbage += latest
        for suffix, row in garbage:
            self._delete(prefix, suffix, row)
        return len(garbage), not more

    def _expired_records(self, prefix: bytes, safe_point: int) -> Iterator[tuple[bytes, bytes]]:
        """The verdicts and bars of a key that `safe` lets go: those whose S is not above it."""
        for suffix, row in self.view.rows(prefix, TXN_RECORD_SUFFIX):
            if suffix[0] == VERSION_KIND:
                return
            if int.from_bytes(row[:8], "big") <= safe_point:
                yield suffix, row

    def _put(self, prefix: bytes, suffix: bytes, row: bytes) -> None:
        self.view.put(prefix, suffix, row)
        self.size += len(prefix) + len(suffix) + len(row)

    def _delete(self, prefix: bytes, suffix: bytes, row: bytes) -> None:
        self.view.delete(prefix, suffix)
        # A split counts each side as half of the bytes, so the count may be too small for what goes.
        self.size = max(0, self.size - len(prefix) - len(suffix) - len(row))
