"""Random samples of the values in a span of range keys, from the ranges and from a transaction's write buffer.

A sample has two stages: some blocks of neighbouring keys are read, and some of their values are kept.
"""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from math import ceil
from random import Random
from typing import NamedTuple

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.base.spans import Span
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.placement.protocol.config import RANGES_PER_LOOKUP_MAX
from argosy.ranges.placement.protocol.messages import GetRoutes, RoutesResponse
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import read_error
from argosy.txn.client.spill.runs import Changes, RunSet
from argosy.txn.protocol.errors import QUORUM_HINT, Unavailable
from argosy.txn.requests.sample import (
    BLOCKS_PER_READ_MAX,
    RANKS,
    BlockContents,
    ChooseBlocks,
    ChosenBlocks,
    ReadBlocks,
    spread,
)

CONCURRENT_READS = 4
BLOCKS_PER_EXTRA_READ = 4  # A sample may continue one unfinished read for so many of its blocks.
SPILLED_BLOCKS_MAX = 64


class Effort(NamedTuple):
    """The limits of a sample: the ranges and blocks that it reads, and the values and bytes that it keeps.

    Wide rows end a sample early, and its estimates are then too low. With `wide_reads`, it goes on for that many
    further requests, and finishes each block that it has begun.
    """

    ranges: int
    blocks: int
    values: int
    size: int
    wide_reads: int = 0


class SampledValue(NamedTuple):
    """A value, with its random rank and the first key of its block. `intent_key` is set if it may be uncommitted."""

    rank: int
    block: bytes
    value: bytes
    intent_key: bytes = b""


@dataclass(slots=True)
class Sample:
    """Estimates for a whole span, and some of its values in random order.

    `keys` and `changes` include deleted keys. The values were drawn from `rows_read` rows, and each block that was read
    stands for `scale` blocks.
    """

    keys: float = 0.0
    changes: float = 0.0
    rows: float = 0.0
    size: float = 0.0
    rows_read: int = 0
    scale: float = 1.0
    values: list[SampledValue] = field(default_factory=list)

    def scale_up(self, scale: float) -> None:
        """Turn the counts of the blocks that were read into estimates for the span."""
        self.scale = scale
        self.keys *= scale
        self.changes *= scale
        self.rows *= scale
        self.size *= scale

    def trim(self, effort: Effort) -> int:
        """Keep the values with the lowest ranks that fit. Returns the lowest rank that was dropped, or RANKS."""
        values = self.values
        values.sort()
        count = bisect_right(list(accumulate(len(each.value) for each in values[: effort.values])), effort.size)
        limit = values[count].rank if count < len(values) else RANKS
        del values[count:]
        return limit

    def add(self, other: "Sample") -> None:
        """Add a sample of other rows. The denser of the two is thinned, so that each row has the same chance."""
        density = min((len(each.values) / each.rows for each in (self, other) if each.values), default=0.0)
        self.values = sorted(self.values[: round(density * self.rows)] + other.values[: round(density * other.rows)])
        self.rows += other.rows
        self.size += other.size
        self.rows_read += other.rows_read


class SpanSampler:
    """One sample of the stored values of a span. Its methods raise Unavailable, and only one of them may be called.

    The span seeds all choices, so the same stored rows lead to the same plans.
    """

    def __init__(self, database: KvDatabase, span: Span, effort: Effort, since_ts: int = 0) -> None:
        self._database = database
        self._span = span
        self._effort = effort
        self._since_ts = since_ts
        self._rng = Random(span[0])
        self._sample = Sample()
        self._rank_limit = RANKS if effort.values else 0
        self._blocks_read: set[bytes] = set()  # by their ends
        self._extra_reads = effort.wide_reads or effort.blocks // BLOCKS_PER_EXTRA_READ

    def read_whole(self, keys_max: int) -> Coro[Sample | None]:
        """Read the span with one request. Returns None if it is too large for that."""
        return None if (yield from self._read([self._span], min(keys_max, SCAN_ROWS_MAX))) else self._sample

    def read_blocks(self) -> Coro[Sample]:
        """Read random blocks of random ranges."""
        rng = self._rng
        parts, scale = yield from self._divide_some_ranges()
        ends = list(accumulate(each.total for each in parts))
        owners = [bisect_right(ends, each) for each in spread(range(ends[-1]), self._effort.blocks, rng)]
        batches = []
        for number, part in enumerate(parts):
            blocks = spread(part.blocks, owners.count(number), rng)
            rng.shuffle(blocks)  # Wide rows can end the sample early.
            count = ceil(len(blocks) / BLOCKS_PER_READ_MAX)
            batches += [blocks[each::count] for each in range(count)]
        rng.shuffle(batches)
        yield from Gather(tuple(self._read_batches(batches) for _ in range(CONCURRENT_READS)))
        self._sample.scale_up(scale * ends[-1] / len(self._blocks_read))
        return self._sample

    def count_blocks(self) -> Coro[float]:
        """Estimate the number of blocks, without reading any."""
        parts, scale = yield from self._divide_some_ranges()
        return scale * sum(each.total for each in parts)

    def _divide_some_ranges(self) -> Coro[tuple[list[ChosenBlocks], float]]:
        """Return the blocks of random ranges, and the number of ranges for which each of those stands."""
        ranges = yield from self._list_ranges()
        chosen = spread(ranges, self._effort.ranges, self._rng)
        divided = yield from Gather(tuple(map(self._divide, chosen)))
        return [part for each in divided for part in each], len(ranges) / len(chosen)

    def _list_ranges(self) -> Coro[list[Span]]:
        start, end = self._span
        spans: list[Span] = []
        while start < end:
            count = RANGES_PER_LOOKUP_MAX if spans else self._effort.ranges
            request = GetRoutes(start, count, self._database.router.range_cache.localities_digest)
            reply = yield from self._database.router.call_pd(request, self._database.timeout)
            if type(reply) is not RoutesResponse or not reply.descriptors:
                raise Unavailable(f"timed out looking up a range in the placement driver; {QUORUM_HINT}")
            for each in reply.descriptors:
                if start < min(each.end, end):
                    spans.append((start, min(each.end, end)))
                    start = each.end
        return spans

    def _divide(self, span: Span) -> Coro[list[ChosenBlocks]]:
        start, end = span
        parts = []
        while start < end:
            request = ChooseBlocks(start, end, self._effort.blocks, self._rng.getrandbits(32))
            parts.append((yield from self._call(start, request, ChosenBlocks)))
            start = parts[-1].covered_end
        return parts

    def _read_batches(self, batches: list[list[Span]]) -> Coro[None]:
        while batches and self._extra_reads >= 0:
            if rest := (yield from self._read(batches.pop(), SCAN_ROWS_MAX)):
                self._extra_reads -= 1
                while self._effort.wide_reads and rest and rest[0][1] in self._blocks_read:
                    yield Sleep(0.0)  # Local ranges answer within the current step.
                    self._extra_reads -= 1
                    rest[:1] = yield from self._read(rest[:1], SCAN_ROWS_MAX)
                if rest:
                    batches.append(rest)
            if self._effort.wide_reads:
                yield Sleep(0.0)

    def _read(self, blocks: Sequence[Span], keys_max: int) -> Coro[list[Span]]:
        """Add the reply to one request to the sample, and return the blocks that remain."""
        sample = self._sample
        request = ReadBlocks(tuple(blocks), keys_max, self._rank_limit, self._since_ts, self._rng.getrandbits(32))
        reply = yield from self._call(blocks[0][0], request, BlockContents)
        for (start, end), content in zip(blocks, reply.contents, strict=False):
            self._blocks_read.add(end)
            sample.keys += content.keys
            sample.changes += content.changes
            sample.rows += content.rows
            sample.rows_read += content.rows
            sample.size += content.size
            limit = self._rank_limit  # Another reply may have lowered it.
            sample.values += [
                SampledValue(rank, start, value, key) for rank, value, key in content.values if rank < limit
            ]
        self._rank_limit = min(self._rank_limit, sample.trim(self._effort))
        last, *rest = blocks[len(reply.contents) - 1 :]
        return rest if reply.resume_key is None else [(reply.resume_key, last[1]), *rest]

    def _call[T](self, key: bytes, request: ChooseBlocks | ReadBlocks, expected: type[T]) -> Coro[T]:
        result = yield from self._database.router.call(key, request, self._database.timeout)
        if not isinstance(result.reply, expected):
            raise read_error(result)
        return result.reply


def confirm_intents(sample: Sample, database: KvDatabase) -> Coro[None]:
    """Replace the sampled intents with the committed values of their keys (rule SA4). Raises Unavailable."""
    intents = [each for each in sample.values if each.intent_key]
    if not intents:
        return
    committed = yield from database.get_many(each.intent_key.removeprefix(database.keyspace.prefix) for each in intents)
    values = [each for each in sample.values if not each.intent_key]
    for intent, value in zip(intents, committed, strict=True):
        if value is not None:
            values.append(SampledValue(intent.rank, intent.block, value))
    sample.values = sorted(values)


def sample_writes(writes: Mapping[bytes, bytes | None], span: Span, effort: Effort) -> Sample:
    """Sample the buffered writes in a span. Each key is a block of its own."""
    start, end = span
    rows = [(key, value) for key, value in writes.items() if start <= key < end and value is not None]
    sample = Sample(rows=len(rows), size=sum(len(key) + len(value) for key, value in rows), rows_read=len(rows))
    if rows:
        chosen = Random(start).sample(rows, min(len(rows), effort.values))
        sample.values = [SampledValue(rank, key, value) for rank, (key, value) in enumerate(chosen)]
        sample.trim(effort)
    return sample


def sample_spilled(stored: RunSet, span: Span, effort: Effort) -> Sample:
    """Sample the writes in a span that a large transaction has moved to its file."""
    blocks = [(run, block) for run in stored.runs for block in run.blocks_within(*span)]
    chosen = spread(blocks, min(effort.blocks, SPILLED_BLOCKS_MAX), Random(span[0]))
    writes: Changes = {}
    for run, block in chosen:
        run.read_span(run.firsts[block], run.lasts[block] + b"\x00", writes)
    sample = sample_writes(writes, span, effort)
    firsts = sorted(run.firsts[block] for run, block in chosen)
    sample.values = [each._replace(block=firsts[bisect_right(firsts, each.block) - 1]) for each in sample.values]
    sample.scale_up(len(blocks) / max(len(chosen), 1))
    return sample
