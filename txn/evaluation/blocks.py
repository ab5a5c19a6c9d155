"""Scans and counts through the block cache (rules R3, R4, and BC1 to BC4 of docs/internals/sql.md#pushdown).

The caller applies rules R1 and R2 to the covered keys, whether or not a block has served them.
"""

from bisect import bisect_left
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import accumulate, pairwise
from sys import maxsize
from typing import Final

from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX, SKIMMED_BYTES_PER_KEY
from argosy.ranges.base.keys import decode_key, encode_key
from argosy.ranges.state.blocks import Block, BlockRows, Column, ColumnDecoder, memory_of_keys
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import note_unchanged
from argosy.txn.evaluation.values import ValueScan, scan_values
from argosy.txn.protocol.config import SKIMMED_BYTES_MAX
from argosy.txn.protocol.programs import Declined, DecodedSlice

BLOCK_KEYS_MIN: Final = 256  # A shorter scan leaves no block. Large values count as several keys.
BLOCK_COLUMNS_MAX: Final = 64
PATCHES_MAX: Final = 2_048  # A block is then filled again, which bounds its rows and corrects its estimated memory.
JOINED_BLOCKS_MAX: Final = 16  # the blocks that one new block can replace


def count_span(machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int) -> tuple[int, ValueScan]:
    """Add up the blocks that follow each other from `first` on, and then read one slice.

    Returns the number of all those keys, and the scan of the slice, which may be empty.
    """
    position, count = _add_counts(machine, encode_key(first), encode_key(last), read_ts, maxsize)
    if position == encode_key(last):
        return count, ValueScan([], None, None, 1)
    scan = SliceReader(machine, decode_key(position), last, read_ts, SCAN_ROWS_MAX, SKIMMED_BYTES_MAX, ()).read()
    return count + scan.count, scan


def count_values(machine: RangeStateMachine, keys: list[bytes], read_ts: int) -> int:
    """Return how many of ascending keys have a value. No intent may block a read of them."""
    mvcc = machine.mvcc
    return sum(
        mvcc.get(encode_key(key), read_ts, cut=True)[1] is not None if exists is None else exists
        for key, exists in zip(keys, mvcc.settled_presence(keys, read_ts), strict=True)
    )


def _add_counts(machine: RangeStateMachine, start: bytes, end: bytes, read_ts: int, limit: int) -> tuple[bytes, int]:
    """Return the end of the blocks with which an encoded span begins, and their sum of at most `limit` values."""
    count = 0
    for block in machine.blocks.overlapping(start, end, None if limit == maxsize else 1 + limit // BLOCK_KEYS_MIN):
        known = _known_count(block, start, end, read_ts)
        if known is None or count + known > limit:
            break
        start = block.last
        count += known
    return start, count


def _known_count(block: Block, start: bytes, end: bytes, read_ts: int) -> int | None:
    """Return the number of values in a block with which the encoded span begins, if it holds at `read_ts`."""
    is_current = block.ts <= read_ts and (block.rows is None or not block.rows.written)
    return block.count if is_current and block.first == start and block.last <= end else None


@dataclass(slots=True)
class SliceReader:
    """One read of the first `limit` values or about `bytes_max` bytes of [first, last).

    The caller takes either stored values or `columns`. If those are empty, it only counts, and if they are None, it
    needs the stored values. `work` is what the upkeep of a block has cost, in scanned keys.
    """

    machine: RangeStateMachine
    first: bytes
    last: bytes
    read_ts: int
    limit: int
    bytes_max: int
    columns: Sequence[ColumnDecoder] | None
    work: int = 0

    def read(self) -> ValueScan:
        """Return the slice, which may end before its limits. Raises Declined if a column cannot be decoded."""
        columns = self.columns
        if columns is None or len(columns) > BLOCK_COLUMNS_MAX or (columns and self.machine.leader_state is None):
            return self._scan(self.last)
        start, end = encode_key(self.first), encode_key(self.last)
        if not columns and (counted := _add_counts(self.machine, start, end, self.read_ts, self.limit))[0] > start:
            return ValueScan([b""] * counted[1], None, None if counted[0] == end else decode_key(counted[0]), 1)
        nearby = self.machine.blocks.overlapping(start, end, JOINED_BLOCKS_MAX)
        useful = [each for each in nearby if (each.rows if columns else each.count) is not None]
        if not columns and useful and self._is_too_long(useful[0], start):
            stop = decode_key(useful[0].last)
            whole = replace(self, last=stop, limit=SCAN_ROWS_MAX, bytes_max=SKIMMED_BYTES_MAX)
            self.work += whole._read_gap(useful[0], stop).keys_scanned
            scan = self._scan(stop := min(stop, self.last))
        elif useful and useful[0].first <= start:
            stop = decode_key(min(useful[0].last, end))
            scan = self._read_block(useful[0], stop) or self._scan(stop)
        else:
            bound = min(nearby[-1].last, end) if len(nearby) == JOINED_BLOCKS_MAX else end
            stop = decode_key(useful[0].first if useful else bound)
            scan = self._read_gap(nearby[0] if nearby and nearby[0].first <= start else None, stop)
        if scan.resume_key is None and stop < self.last:
            scan.resume_key = stop
        scan.keys_scanned += self.work
        return scan

    def _is_too_long(self, block: Block, start: bytes) -> bool:
        """Return whether a count that must end within a block should first divide it."""
        is_next = block.rows is None and block.first == start and block.ts <= self.read_ts
        return is_next and (block.count or 0) > max(self.limit, 2 * BLOCK_KEYS_MIN)

    def _scan(self, stop: bytes, keys: list[bytes] | None = None) -> ValueScan:
        extracts = self.columns != ()
        scan = scan_values(self.machine, self.first, stop, self.read_ts, self.limit, self.bytes_max, extracts, keys)
        if not extracts:
            scan.keys_scanned = _weight(scan)
        return scan

    def _read_page(self, first: bytes, last: bytes, keys: list[bytes]) -> ValueScan:
        page = scan_values(self.machine, first, last, self.read_ts, SCAN_ROWS_MAX, SCAN_BYTES_MAX, True, keys)
        self.work += page.keys_scanned
        return page

    def _stamp(self, scanned_at: int) -> int:
        """Return the new `scanned_at` of a block. A count is no reason to decode columns, so it keeps the old one."""
        if not self.columns:
            return scanned_at
        self.machine.blocks.cache.clock += 1
        return self.machine.blocks.cache.clock

    def _read_gap(self, earlier: Block | None, stop: bytes) -> ValueScan:
        """Read keys that no block can serve, and leave one. It gets columns if they were scanned before.

        Keys that are counted again leave short blocks, so that the next write among them ends the count of only a few.
        """
        keys: list[bytes] = []
        is_recount = earlier is not None and not self.columns
        blocks = self.machine.blocks
        scanned_at = 0 if earlier is None else earlier.scanned_at
        may_fill = self.columns and scanned_at and self.limit >= BLOCK_KEYS_MIN and blocks.cache.make_room(scanned_at)
        scan = self._fill(earlier, stop) if earlier and may_fill else self._scan(stop, keys if is_recount else None)
        if scan.decoded is None and scan.intent is None and _weight(scan) >= BLOCK_KEYS_MIN:
            cuts = range(BLOCK_KEYS_MIN, len(keys) - BLOCK_KEYS_MIN + 1, BLOCK_KEYS_MIN)
            bounds = [encode_key(self.first), *map(keys.__getitem__, cuts), encode_key(scan.resume_key or stop)]
            for span, (low, high) in zip(pairwise(bounds), pairwise([0, *cuts, scan.count]), strict=True):
                count = high - low if scan.is_unchanged else None
                blocks.put(Block(*span, self._stamp(scanned_at), self.read_ts, count))
        return scan

    def _fill(self, earlier: Block, stop: bytes) -> ValueScan:
        """Read a whole page, and make it a block unless it is short or has an intent or a later write (rule BC1)."""
        keys: list[bytes] = []
        page = self._read_page(self.first, stop, keys)
        start, end = encode_key(self.first), encode_key(page.resume_key or stop)
        lengths = tuple(map(len, page.values))
        is_long = _weight(page) >= BLOCK_KEYS_MIN or (start == earlier.first and end >= earlier.last)
        if page.intent is None and page.is_unchanged and is_long:
            columns = {each: each.decode(page.values) for each in self.columns or ()}
            rows = BlockRows(tuple(keys), lengths, columns, memory_of_keys(keys), sum(lengths))
            self.machine.blocks.put(Block(start, end, self._stamp(0), self.read_ts, len(keys), rows))
            scan = self._serve(rows, page.resume_key or stop)
            scan.resume_key = scan.resume_key or page.resume_key
            return scan
        if len(keys) <= self.limit and sum(lengths[:-1]) < self.bytes_max:
            self.work = 0
            return page
        self.machine.blocks.put(Block(start, end, scanned_at=0))  # The other slices of this page do not try again.
        return self._scan(stop)

    def _read_block(self, block: Block, stop: bytes) -> ValueScan | None:
        """Return the slice from the block in which it begins, or None if that cannot serve this read."""
        rows = block.rows
        if rows is None:
            return None
        if self.read_ts < block.ts or (rows.written and not self._patch(block, rows)):
            return None
        missing = [each for each in self.columns or () if each not in rows.columns]
        if missing and not self._add_columns(block, rows, missing):
            return None
        if self.columns:
            block.scanned_at = self._stamp(0)
            self.machine.blocks.put(block)
        return self._serve(rows, stop)

    def _patch(self, block: Block, rows: BlockRows) -> bool:
        """Read the written keys again, so that the rows are those at `read_ts` (rule BC3). Returns whether they are."""
        mvcc = self.machine.mvcc
        found: dict[bytes, bytes | None] = {}
        bytes_left = 2 * SCAN_BYTES_MAX - rows.value_bytes
        self.work += 2 * len(rows.written)
        for prefix in sorted(rows.written):
            blocking, value = mvcc.get(prefix, self.read_ts)
            if blocking is not None:
                return False
            found[prefix] = value
            bytes_left -= len(value or b"")
            if bytes_left < 0 or rows.patches > PATCHES_MAX:
                self.machine.blocks.end(block)
                return False
        _replace_rows(rows, found)
        block.count = len(rows.keys)
        for prefix in found:
            intent, latest_ts = mvcc.intent_and_latest(prefix)
            if intent is None and latest_ts <= self.read_ts:
                rows.written.remove(prefix)
                # Without a version, collection may have removed a delete, whose timestamp is unknown.
                block.ts = max(block.ts, latest_ts or self.read_ts)
        self.machine.blocks.put(block)
        return True

    def _add_columns(self, block: Block, rows: BlockRows, missing: list[ColumnDecoder]) -> bool:
        """Decode further columns of a whole block, unless the slice is short or there is no room."""
        low, high = self._positions(rows)
        blocks = self.machine.blocks
        if high - low < min(BLOCK_KEYS_MIN, len(rows.keys)) or not blocks.cache.make_room(block.scanned_at):
            return False
        keys: list[bytes] = []
        values: list[bytes] = []
        position: bytes | None = decode_key(block.first)
        while position is not None:
            page = self._read_page(position, decode_key(block.last), keys)
            values += page.values
            position = page.resume_key
        if tuple(keys) != rows.keys or len(rows.columns) + len(missing) > BLOCK_COLUMNS_MAX:
            blocks.end(block)
            return False
        rows.columns |= {each: each.decode(values) for each in missing}
        return True

    def _positions(self, rows: BlockRows) -> tuple[int, int]:
        low = bisect_left(rows.keys, encode_key(self.first))
        return low, min(low + self.limit, bisect_left(rows.keys, encode_key(self.last)))

    def _serve(self, rows: BlockRows, stop: bytes) -> ValueScan:
        """Return the slice of rows that hold at `read_ts`, have all columns and reach `stop`."""
        mvcc = self.machine.mvcc
        columns = [rows.columns[each] for each in self.columns or ()]
        low, high = self._positions(rows)
        text_length = sum(each.text_length for each in columns)
        if text_length and low < high and (text_length > self.bytes_max or high - low < len(rows.keys)):
            totals = list(accumulate(rows.lengths[low:high]))
            high = min(high, low + 1 + bisect_left(totals, self.bytes_max))
            text_length = totals[high - low - 1]
        has_more = high < len(rows.keys) and rows.keys[high] < encode_key(stop)
        scan = ValueScan([], None, decode_key(rows.keys[high]) if has_more else None, 1)
        if not rows.written:
            note_unchanged(mvcc, self.first, scan.resume_key or stop, self.read_ts, high - low)

        def fetch(position: int) -> bytes:
            value = mvcc.get(rows.keys[low + position], self.read_ts)[1]
            assert value is not None, "each key of a block has a value"
            return value

        values = [each.values[low:high] for each in columns]
        scan.decoded = DecodedSlice(high - low, values, text_length if low < high else 0, fetch)
        return scan


def _weight(scan: ValueScan) -> int:
    """Return the cost of a scan in keys. A few large values are as costly to read again as many small ones."""
    return scan.keys_scanned + sum(map(len, scan.values)) // SKIMMED_BYTES_PER_KEY


def _replace_rows(rows: BlockRows, found: dict[bytes, bytes | None]) -> None:
    """Give ascending keys these values, or no row for None. A column that cannot be decoded is dropped."""
    live = {key: value for key, value in found.items() if value is not None}
    edits: list[tuple[slice, slice]] = []
    taken = 0
    for key in found:
        position = bisect_left(rows.keys, key)
        had_row = rows.keys[position : position + 1] == (key,)
        edits.append((slice(position, position + had_row), slice(taken, taken + (key in live))))
        taken += key in live

    def edited[T](old: tuple[T, ...], new: Sequence[T]) -> tuple[T, ...]:
        items = list(old)
        for target, source in reversed(edits):
            items[target] = new[source]
        return tuple(items)

    columns = {}
    for decoder, old in rows.columns.items():
        with suppress(Declined):
            new = decoder.decode(list(live.values()))
            values = edited(old.values, new.values)
            columns[decoder] = Column(values, old.size + new.size, old.text_length + new.text_length)
    rows.columns = columns
    rows.keys = edited(rows.keys, list(live))
    rows.lengths = edited(rows.lengths, list(map(len, live.values())))
    rows.key_bytes += memory_of_keys(list(live))
    rows.value_bytes = sum(rows.lengths)
    rows.patches += len(found)
