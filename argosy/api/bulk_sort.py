"""An external merge sort for the rows of `Database.batch`, used if they do not arrive in key order.

A chunk with keys from all over the key space makes every replica look up each key, and rewrite a page of its B+tree for
each row. That gets slower as the database grows. Such chunks are therefore held back in a temporary file, and written
later as chunks that each cover a narrow span. A load of one chunk, or one in key order, never uses the file.
"""

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from operator import itemgetter
from typing import NamedTuple

from argosy.api import arguments
from argosy.api.arguments import BytesOrStr
from argosy.node.base.clock import Clock
from argosy.node.base.codec import encode, typed_decoder
from argosy.node.base.scratch import ScratchFile

Row = tuple[bytes, bytes]
# The held rows are written when either limit is reached, so a slow or endless source still makes progress.
HELD_BYTES_MAX = 1 << 30
HELD_SECONDS_MAX = 20.0
HELD_CHUNKS_MAX = 128
BLOCKS_PER_CHUNK = 64  # The merge keeps one block of each held chunk in memory.

_key_of, _value_of = itemgetter(0), itemgetter(1)
_decode_block = typed_decoder(list[Row])


class SortedChunk(NamedTuple):
    """Rows in key order. `superseded` counts the rows that were dropped because their key came again later."""

    rows: list[Row]
    superseded: int = 0


class _Run:
    """A held chunk, which is read back block by block."""

    def __init__(self, file: ScratchFile, extents: Iterable[tuple[int, int]]) -> None:
        self._file = file
        self._extents = deque(extents)
        self.block: list[Row] = []
        self._read_block()

    def _read_block(self) -> None:
        if self._extents:
            self.block = _decode_block(self._file.read(*self._extents.popleft()))

    def take_through(self, key: bytes) -> list[Row]:
        """Remove and return the rows of the current block up to and including `key`."""
        count = bisect_right(self.block, key, key=_key_of)
        rows = self.block[:count]
        del self.block[:count]
        if not self.block:
            self._read_block()
        return rows


class _HeldChunks:
    """Sorted chunks in a temporary file without a name, in the order of their arrival."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._file = ScratchFile()
        self.extents: list[list[tuple[int, int]]] = []  # The start and end of each block of each chunk.
        self._due_at = 0.0

    def hold(self, chunk: list[Row]) -> bool:
        """Append a chunk. Returns False if there is no temporary directory, or no space in it."""
        if not self.extents:
            self._due_at = self._now() + HELD_SECONDS_MAX
        extents = []
        step = -(-len(chunk) // BLOCKS_PER_CHUNK)
        try:
            for first in range(0, len(chunk), step):
                offset = self._file.append(encode(chunk[first : first + step]))
                extents.append((offset, self._file.size))
        except OSError:
            return False
        self.extents.append(extents)
        return True

    @property
    def is_due(self) -> bool:
        """Whether the held chunks have reached a limit."""
        return self._file.size >= HELD_BYTES_MAX or len(self.extents) >= HELD_CHUNKS_MAX or self._now() >= self._due_at

    def drain(self) -> Iterator[SortedChunk]:
        """Yield all held rows in key order, and discard the file. The last value of a repeated key wins."""
        runs = [_Run(self._file, extents) for extents in self.extents]
        merged: dict[bytes, bytes] = {}
        taken = size = 0
        while runs:
            # No run has a key at or below this bound beyond its current block.
            bound = min([run.block[-1][0] for run in runs])
            for run in runs:
                rows = run.take_through(bound)
                merged.update(rows)
                taken += len(rows)
                size += sum(map(len, map(_key_of, rows))) + sum(map(len, map(_value_of, rows)))
            runs = [run for run in runs if run.block]
            if not runs or size >= arguments.CHUNK_BYTES or taken >= arguments.CHUNK_ROWS:
                yield SortedChunk(sorted(merged.items(), key=_key_of), taken - len(merged))
                merged, taken, size = {}, 0, 0
        self.close()

    def close(self) -> None:
        """Discard the held chunks, which frees their disk space."""
        self._file.close()
        self._file = ScratchFile()
        self.extents = []


def sort_chunks(chunks: Iterable[list[Row]], now: Callable[[], float]) -> Generator[SortedChunk]:
    """Reorder the rows of sorted chunks so that consecutive chunks overlap as little as possible.

    Writing the result in order leaves the same values as writing `chunks` in order. A chunk passes at once if nothing
    is held and it does not overlap the one before it.
    """
    previous: tuple[bytes, bytes] | None = None
    with closing(_HeldChunks(now)) as held:
        for chunk in chunks:
            overlaps = previous is not None and chunk[0][0] < previous[1] and previous[0] < chunk[-1][0]
            previous = chunk[0][0], chunk[-1][0]
            if not (overlaps or held.extents):
                yield SortedChunk(chunk)
            elif not held.hold(chunk):
                yield from held.drain()
                yield SortedChunk(chunk)
            elif held.is_due:
                yield from held.drain()
        yield from held.drain()


def sorted_chunks(rows: Iterable[tuple[BytesOrStr, BytesOrStr]]) -> closing[Generator[SortedChunk]]:
    """Return a context manager for the chunks in which to write a caller's rows. Leaving it removes the file."""
    return closing(sort_chunks(arguments.chunk_rows(rows), Clock().now))
