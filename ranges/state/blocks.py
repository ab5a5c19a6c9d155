"""The block cache: the spans that scans have read, with their number of values or with their decoded columns.

This module keeps the blocks, hears of writes and bounds the memory. txn/evaluation/blocks.py fills and reads them, and
docs/internals/sql.md#pushdown has the rules. Blocks are neither stored nor replicated. All keys are encoded.
"""

from bisect import bisect_left, bisect_right
from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final, NamedTuple, Protocol

CACHE_BYTES: Final = 256 << 20  # for the decoded blocks of a node, at a scale of 1
BARE_SHARE: Final = 0.0625  # Blocks without rows have this much besides, so that they never displace the others.
FILLED_SHARE: Final = 0.8  # No block is filled beyond this share. The rest lets blocks grow without an eviction.
WRITTEN_SHARE: Final = 0.125  # of the memory of a block's keys, for those that are written between two reads
BLOCK_OVERHEAD_BYTES: Final = 1_024
KEY_OVERHEAD_BYTES: Final = 80
_first = attrgetter("first")
_last = attrgetter("last")


class Column(NamedTuple):
    """One decoded value for each row, with upper bounds on their memory and on the total length of their text.

    The values are a tuple, because Python's collector stops visiting a tuple of plain values.
    """

    values: tuple[object, ...]
    size: int
    text_length: int


class ColumnDecoder(Protocol):
    """A hashable, pure function of each stored value. Equal decoders must give the same results."""

    def decode(self, values: list[bytes]) -> Column:
        """Return the column of these stored values."""
        ...


@dataclass(slots=True)
class BlockRows:
    """The keys of a block that have a value, with the lengths and the decoded columns of those values.

    The rows say nothing about the keys in `written`, for which `written_room` bytes are left. `patches` counts the rows
    that were replaced since the block was filled.
    """

    keys: tuple[bytes, ...]
    lengths: tuple[int, ...]
    columns: dict[ColumnDecoder, Column]
    key_bytes: int
    value_bytes: int
    written: set[bytes] = field(default_factory=set)
    written_room: int = 0
    patches: int = 0


@dataclass(slots=True, eq=False)
class Block:
    """A span that a scan has read. `scanned_at` is the cache's clock at the latest scan for columns, or 0.

    Unless `count` is None, the span has that many values, no intent and no version above `ts`. With `rows`, this holds
    apart from their written keys (rule BC1). `size` is the memory that the cache has charged.
    """

    first: bytes
    last: bytes
    scanned_at: int
    ts: int = 0
    count: int | None = None
    rows: BlockRows | None = None
    size: int = 0


class _Pool:
    """Blocks with their owners, the least recently used first."""

    def __init__(self, capacity: float) -> None:
        self.capacity = capacity
        self.size = 0
        self.owners: OrderedDict[Block, RangeBlocks] = OrderedDict()

    def evict(self) -> None:
        """Remove the least recently used block."""
        block, owner = next(iter(self.owners.items()))
        owner.remove(block.first, block.last)


class BlockCache:
    """The memory of the blocks of all ranges of a node. `clock` counts the slices that scans for columns have read."""

    def __init__(self, scale: float = 1.0) -> None:
        self.decoded = _Pool(CACHE_BYTES * scale)
        self.bare = _Pool(CACHE_BYTES * scale * BARE_SHARE)
        self.clock = 0

    def pool_of(self, block: Block) -> _Pool:
        """Return the pool that a block belongs in."""
        return self.bare if block.rows is None else self.decoded

    def make_room(self, scanned_at: int) -> bool:
        """Return whether a span may get columns, after evicting only blocks that were idle since its previous scan.

        Repeated scans of a table that does not fit therefore keep a part of it, and leave busier tables alone.
        """
        pool = self.decoded
        while pool.size > pool.capacity * FILLED_SHARE:
            if next(iter(pool.owners)).scanned_at >= scanned_at:
                return False
            pool.evict()
        return True


class RangeBlocks:
    """The disjoint blocks of a replica, in key order. Like a `SpanCache`, it must hear of every version and intent."""

    def __init__(self, cache: BlockCache) -> None:
        self.cache = cache
        self._blocks: list[Block] = []

    def _bounds(self, first: bytes, last: bytes) -> tuple[int, int]:
        return bisect_right(self._blocks, first, key=_last), bisect_left(self._blocks, last, key=_first)

    def overlapping(self, first: bytes, last: bytes, limit: int | None = None) -> list[Block]:
        """Return the blocks that overlap [first, last), or the first `limit` of them."""
        low, high = self._bounds(first, last)
        return self._blocks[low : high if limit is None else min(high, low + limit)]

    def put(self, block: Block) -> None:
        """Add a block, or charge a changed one again. Of those that it overlaps, only the time of their scan stays."""
        assert block.first < block.last, "a block must not be empty"
        replaced = self.remove(block.first, block.last)
        if replaced and replaced[0].first < block.first:
            self._insert(Block(replaced[0].first, block.first, replaced[0].scanned_at))
        if replaced and block.last < replaced[-1].last:
            self._insert(Block(block.last, replaced[-1].last, replaced[-1].scanned_at))
        self._insert(block)

    def _insert(self, block: Block) -> None:
        block.size = BLOCK_OVERHEAD_BYTES + len(block.first) + len(block.last)
        if (rows := block.rows) is not None:
            room = BLOCK_OVERHEAD_BYTES + int(rows.key_bytes * WRITTEN_SHARE)
            rows.written_room = room - memory_of_keys(list(rows.written))
            block.size += (
                room + rows.key_bytes + sum(BLOCK_OVERHEAD_BYTES + each.size for each in rows.columns.values())
            )
        self._blocks.insert(bisect_left(self._blocks, block.first, key=_first), block)
        pool = self.cache.pool_of(block)
        pool.owners[block] = self
        pool.size += block.size
        while pool.size > pool.capacity:
            pool.evict()

    def remove(self, first: bytes, last: bytes) -> list[Block]:
        """Remove and return the blocks that overlap [first, last)."""
        low, high = self._bounds(first, last)
        removed = self._blocks[low:high]
        del self._blocks[low:high]
        for block in removed:
            pool = self.cache.pool_of(block)
            del pool.owners[block]
            pool.size -= block.size
        return removed

    def clear(self) -> None:
        """Remove all blocks."""
        if self._blocks:
            self.remove(self._blocks[0].first, self._blocks[-1].last)

    def end(self, block: Block) -> None:
        """Forget the contents of a block. The next scan may fill it again."""
        self.put(Block(block.first, block.last, block.scanned_at))

    def exclude(self, first: bytes, last: bytes) -> None:
        """Note a write of the one key in [first, last) (rule BC2)."""
        index = bisect_right(self._blocks, first, key=_last)
        if index < len(self._blocks) and self._blocks[index].first <= first:
            self._note_writes(self._blocks[index], [first])

    def exclude_all(self, prefixes: list[bytes]) -> None:
        """Note writes of one or more keys, which are sorted (rule BC2)."""
        for block in self.overlapping(prefixes[0], prefixes[-1] + b"\x00"):
            if inside := prefixes[bisect_left(prefixes, block.first) : bisect_left(prefixes, block.last)]:
                self._note_writes(block, inside)

    def _note_writes(self, block: Block, prefixes: list[bytes]) -> None:
        rows = block.rows
        if rows is None:
            block.count = None
            return
        rows.written_room -= memory_of_keys([each for each in prefixes if each not in rows.written])
        rows.written.update(prefixes)
        if rows.written_room < 0:
            self.end(block)


def memory_of_keys(keys: Sequence[bytes]) -> int:
    """Return the estimated bytes that a block needs for these keys."""
    return sum(map(len, keys)) + KEY_OVERHEAD_BYTES * len(keys)
