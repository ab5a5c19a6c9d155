"""The queries that sample a span (rules SA1 to SA3 in docs/internals/sql.md#statistics).

They have no timestamp, wait for nothing and leave no trace, so no result or write may depend on their replies.
"""

from collections.abc import Sequence
from itertools import pairwise
from random import Random
from typing import ClassVar, Final, NamedTuple

from argosy.node.base.codec import Message
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.base.spans import Span
from argosy.node.protocol.state_machine import BLOCK_ROWS, Answer, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import ESCAPED_ZERO, KEY_TERMINATOR, decode_key, encode_key
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.validation import are_valid_spans, require
from argosy.txn.requests.shapes import ReadsSpan

BOUNDS_MAX: Final = 2_048  # the blocks that one request counts
BOUND_BYTES_MAX: Final = 500
BLOCKS_PER_READ_MAX: Final = 16
SAMPLED_VALUE_BYTES_MAX: Final = 256 << 10  # A larger value is only counted.
RANKS: Final = 1 << 30  # Each value draws a rank below this. A sample consists of the values with the lowest ranks.


def spread[T](items: Sequence[T], count: int, rng: Random) -> list[T]:
    """Choose up to `count` items in their order, one from each of as many equal parts."""
    if count >= len(items):
        return list(items)
    edges = [each * len(items) // max(count, 1) for each in range(count + 1)]
    return [items[rng.randrange(low, high)] for low, high in pairwise(edges)]


class ChosenBlocks(Message, frozen=True, tag=Tag.CHOSEN_BLOCKS):
    """Some of the `total` blocks into which the span up to `covered_end` is divided."""

    blocks: tuple[Span, ...]
    total: int
    covered_end: bytes


class ChooseBlocks(ReadsSpan, RangeQuery, Message, frozen=True, tag=Tag.CHOOSE_BLOCKS):
    """A query for `count` random blocks of the first part of [start, end). It reads no rows.

    Replies: ChosenBlocks.
    """

    start: bytes
    end: bytes
    count: int
    seed: int
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(are_valid_spans(((self.start, self.end),)) and self.start < self.end, "a sample has an invalid span")
        require(self.count > 0, "a sample needs at least one block")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Divide the span into blocks, and choose among them (rule SA1)."""
        end = min(self.end, machine.end)
        found = machine.mvcc.view.block_bounds(encode_key(self.start), encode_key(end), BOUNDS_MAX)
        request.keys_scanned = len(found)
        bounds = sorted({key for key in map(_key_near, found) if self.start < key < end})
        if len(found) < BOUNDS_MAX:
            bounds.append(end)
        elif not bounds:  # All these rows are versions of one key, or their keys differ only in their ends.
            is_one_key = found[-1].startswith(encode_key(self.start))
            bounds.append(self.start + b"\x00" if is_one_key else end)
        blocks = spread(list(pairwise([self.start, *bounds])), self.count, Random(self.seed))
        return Answer(ChosenBlocks(tuple(blocks), len(bounds), bounds[-1]))


def _key_near(bound: bytes) -> bytes:
    """Return a range key for a position in the state store, which may lie among the rows of one key."""
    return bound[:BOUND_BYTES_MAX].partition(KEY_TERMINATOR)[0].replace(ESCAPED_ZERO, b"\x00")


class BlockContent(NamedTuple):
    """The counts of a block, and its sampled values with their ranks. `keys` and `changes` include deleted keys.

    The value of an intent is followed by its key, and any other by an empty string.
    """

    keys: int
    changes: int
    rows: int
    size: int
    values: tuple[tuple[int, bytes, bytes], ...]


class BlockContents(Message, frozen=True, tag=Tag.BLOCK_CONTENTS):
    """The contents of the first blocks of a request. With a `resume_key`, the last one was read only up to there."""

    contents: tuple[BlockContent, ...]
    resume_key: bytes | None


class ReadBlocks(RangeQuery, Message, frozen=True, tag=Tag.READ_BLOCKS):
    """A query that visits up to `keys_max` keys of some spans, and returns the values with ranks below `rank_limit`.

    A key counts as changed if it was written above `since_ts`.

    Replies: BlockContents.
    """

    blocks: tuple[Span, ...]
    keys_max: int
    rank_limit: int
    since_ts: int
    seed: int
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(0 < len(self.blocks) <= BLOCKS_PER_READ_MAX, f"a sample reads 1 to {BLOCKS_PER_READ_MAX} blocks")
        require(
            are_valid_spans(self.blocks) and all(start < end for start, end in self.blocks),
            "a sample has an invalid span",
        )
        require(0 < self.keys_max <= SCAN_ROWS_MAX, f"a sample visits 1 to {SCAN_ROWS_MAX} keys")

    def key_access(self) -> KeyAccess:
        """Return the blocks."""
        return KeyAccess(spans=self.blocks)

    def footprint(self) -> Footprint:
        """Return the first rows of each block."""
        rows = max(self.keys_max // len(self.blocks), 2 * BLOCK_ROWS)
        return Footprint(windows=[ScanWindow(start, end, rows) for start, end in self.blocks])

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the first block begins in [start, end)."""
        return start <= self.blocks[0][0] < end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Read blocks until the range or a limit ends (rule SA2)."""
        rng = Random(self.seed)
        contents: list[BlockContent] = []
        resume_key = None
        keys_left = self.keys_max
        bytes_left = SCAN_BYTES_MAX
        for block in self.blocks:
            if resume_key is not None or not machine.start <= block[0] < machine.end:
                break
            content, resume_key = self._read_block(machine, block, keys_left, bytes_left, rng)
            contents.append(content)
            keys_left -= content.keys
            bytes_left -= content.size
        request.keys_scanned = self.keys_max - keys_left
        return Answer(BlockContents(tuple(contents), resume_key))

    def _read_block(
        self, machine: RangeStateMachine, block: Span, keys_max: int, bytes_max: int, rng: Random
    ) -> tuple[BlockContent, bytes | None]:
        start, end = block
        resume_key = machine.end if machine.end < end else None
        keys = changes = rows = size = 0
        values = []
        writes = machine.mvcc.newest_writes(encode_key(start), encode_key(resume_key or end))
        for prefix, commit_ts, value, is_intent in writes:
            if keys >= keys_max or size >= bytes_max:
                resume_key = decode_key(prefix)
                break
            keys += 1
            changes += commit_ts > self.since_ts
            if value is not None:
                rows += 1
                size += len(prefix) + len(value)
                rank = rng.random() * RANKS
                if rank < self.rank_limit and len(value) <= SAMPLED_VALUE_BYTES_MAX:
                    values.append((int(rank), value, decode_key(prefix) if is_intent else b""))
        return BlockContent(keys, changes, rows, size, tuple(values)), resume_key
