"""Sorted runs of writes in a temporary file, and the view in which later runs override earlier ones.

A run never changes, so a tuple of runs is a snapshot. The space in the file is freed only with the whole file.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import accumulate, groupby
from operator import add, attrgetter, length_hint
from typing import Final, NamedTuple

from argosy.node.base.codec import encode, typed_decoder
from argosy.node.base.scratch import ScratchFile
from argosy.txn.protocol.errors import Unavailable

Changes = dict[bytes, bytes | None]  # None stands for a delete.

BLOCK_KEYS: Final = 256
BLOCK_BYTES: Final = 256 << 10  # A larger write has a block of its own.
PAGE_BLOCKS: Final = 16
PAGE_BYTES: Final = 4 << 20
MERGED_RUNS_MIN: Final = 8
BLOCK_READS_PER_MERGE_STEP: Final = 512  # These take about half as long as merging one page.
END: Final = b"\xff" * 9  # above all keys, which start with a key space or a storage id

_decode_keys: Callable[[bytes], list[bytes]] = typed_decoder(list[bytes])
_decode_values: Callable[[bytes], list[bytes | None]] = typed_decoder(list[bytes | None])


class RunFile(ScratchFile):
    """The temporary file of a large transaction. Its methods raise Unavailable."""

    def _failure(self, verb: str, error: OSError) -> Unavailable:
        return Unavailable(
            f"cannot {verb} the temporary file of a large transaction: {error.strerror or error}; "
            "free some disk space, or set TMPDIR to a directory with more"
        )


class Run:
    """Writes in key order, in blocks. Memory holds the first and the last key of each block, and three offsets.

    `size` counts the bytes of the keys and values. `level` is the number of merges that have led to the run.
    """

    def __init__(self, file: RunFile, changes: Mapping[bytes, bytes | None], level: int = 0) -> None:
        self.file, self.level = file, level
        self.count = self.size = 0
        self.firsts: list[bytes] = []
        self.lasts: list[bytes] = []
        self._offsets = array("q")  # of each block's keys, its values and its end
        self.extend(changes)

    def extend(self, changes: Mapping[bytes, bytes | None]) -> None:
        """Add writes whose keys follow all present ones. No snapshot may hold the run yet."""
        keys = sorted(changes)
        values = list(map(changes.__getitem__, keys))
        sizes, first = [0, *accumulate(map(add, map(len, keys), map(length_hint, values)))], 0
        while first < len(keys):
            last = bisect_right(sizes, sizes[first] + BLOCK_BYTES, first, min(first + BLOCK_KEYS, len(keys)) + 1) - 1
            last = max(last, first + 1)
            encoded_keys, encoded_values = encode(keys[first:last]), encode(values[first:last])
            offset = self.file.append(encoded_keys + encoded_values)
            self._offsets.extend((offset, offset + len(encoded_keys), offset + len(encoded_keys) + len(encoded_values)))
            self.firsts.append(keys[first])
            self.lasts.append(keys[last - 1])
            first = last
        self.count, self.size = self.count + len(keys), self.size + sizes[-1]

    def block_size(self, block: int) -> int:
        """Return the bytes of a block in the file."""
        return self._offsets[3 * block + 2] - self._offsets[3 * block]

    def encoded_keys(self, block: int) -> bytes:
        """Return bytes that contain each key of a block, and so can rule a key out without being decoded."""
        return self.file.read(self._offsets[3 * block], self._offsets[3 * block + 1])

    def values(self, block: int) -> list[bytes | None]:
        """Return the values of a block."""
        return _decode_values(self.file.read(self._offsets[3 * block + 1], self._offsets[3 * block + 2]))

    def find(self, keys: Sequence[bytes], found: Changes) -> None:
        """Add the writes of those sorted `keys` that are in the run, and not in `found` yet."""
        position = 0
        while position < len(keys) and (block := bisect_left(self.lasts, keys[position])) < len(self.lasts):
            position = bisect_left(keys, self.firsts[block], position)
            end = bisect_right(keys, self.lasts[block], position)
            wanted, position = [key for key in keys[position:end] if key not in found], end
            if wanted and (len(wanted) > 1 or wanted[0] in self.encoded_keys(block)):
                stored = _decode_keys(self.encoded_keys(block))
                indexes = [index for key in wanted if stored[index := bisect_left(stored, key)] == key]
                values = self.values(block) if indexes else []
                found.update([(stored[index], values[index]) for index in indexes])

    def blocks_within(self, first: bytes, last: bytes) -> range:
        """Return the blocks that may have keys in [first, last)."""
        return range(bisect_left(self.lasts, first), bisect_left(self.firsts, last))

    def read_span(self, first: bytes, last: bytes, found: Changes) -> None:
        """Add the writes in [first, last) that are not in `found` yet."""
        for block in self.blocks_within(first, last):
            keys = _decode_keys(self.encoded_keys(block))
            low, high = bisect_left(keys, first), bisect_left(keys, last)
            part = keys[low:high]
            if found.keys().isdisjoint(part):
                found.update(zip(part, self.values(block)[low:high] if part else (), strict=True))
            elif not all(map(found.__contains__, part)):
                pairs = zip(part, self.values(block)[low:high], strict=True)
                found.update([pair for pair in pairs if pair[0] not in found])

    def pages(self) -> Iterator[Changes]:
        """Yield all writes in key order, in pages of bounded size."""
        position = b""
        while position < END:
            page = read_page((self,), position, END)
            position = page.last
            yield page.changes


class Page(NamedTuple):
    """All writes in [first, last). They are in key order only if they come from one run."""

    changes: Changes
    first: bytes
    last: bytes


def read_page(runs: Sequence[Run], first: bytes, last: bytes, reverse: bool = False, blocks: int = 0) -> Page:
    """Return the writes at the start of [first, last), or at its end. About `blocks` blocks lie wholly in that part."""
    blocks = blocks or PAGE_BLOCKS
    edges: list[tuple[bytes, int]] = []  # where the scan reaches each of the next blocks, and its size
    for run in runs:
        within = run.blocks_within(first, last)
        for block in within[-blocks - 2 :] if reverse else within[: blocks + 2]:
            edge = run.lasts[block] + b"\x00" if reverse else run.firsts[block]
            if first < edge < last:
                edges.append((edge, run.block_size(block)))
    size = 0
    for count, (edge, block_size) in enumerate(sorted(edges, reverse=reverse)):
        size += block_size
        if count == blocks or size > PAGE_BYTES:
            first, last = (edge, last) if reverse else (first, edge)
            break
    changes: Changes = {}
    for run in reversed(runs):
        run.read_span(first, last, changes)
    return Page(changes, first, last)


class RunSet:
    """Runs from the oldest to the newest, which are merged in small steps while they are searched.

    A transaction that only writes therefore merges nothing before its commit. `_merging` holds the runs that `_merged`
    will replace, and it has their keys below `_position`.
    """

    def __init__(self, file: RunFile, runs: tuple[Run, ...] = ()) -> None:
        self.file, self.runs = file, runs
        self._merging: tuple[Run, ...] = ()
        self._merged = Run(file, {})
        self._position, self._reads = b"", file.reads

    @property
    def count(self) -> int:
        """The number of writes. A key may count once for each run that has it."""
        return sum([run.count for run in self.runs])

    @property
    def size(self) -> int:
        """The bytes of the keys and values that `count` counts."""
        return sum([run.size for run in self.runs])

    def find(self, keys: Sequence[bytes]) -> Changes:
        """Return the newest writes of those sorted `keys` that have one."""
        self._merge_if_due()
        self.file.reads += len(self.runs) // 2  # Ruling a run out in memory takes half as long as a read.
        found: Changes = {}
        for run in reversed(self.runs):
            run.find(keys, found)
        return found

    def page(self, first: bytes, last: bytes, reverse: bool = False, blocks: int = 0) -> Page:
        """Return the result of `read_page`."""
        self._merge_if_due()
        return read_page(self.runs, first, last, reverse, blocks)

    def _merge_if_due(self) -> None:
        """Merge one page for each BLOCK_READS_PER_MERGE_STEP reads since the last call, but at most a few."""
        steps = min((self.file.reads - self._reads) // BLOCK_READS_PER_MERGE_STEP, PAGE_BLOCKS)
        for _ in range(steps):
            self._merge_page()
        if steps:
            self._reads = self.file.reads

    def _merge_page(self) -> None:
        if not self._merging:
            group = max([tuple(each) for _, each in groupby(self.runs, attrgetter("level"))], key=len, default=())
            if len(group) < MERGED_RUNS_MIN:
                return
            self._merging, self._merged, self._position = group, Run(self.file, {}, group[0].level + 1), b""
        merging, self._merging = self._merging, ()  # After an exception, the merge starts again.
        page = read_page(merging, self._position, END)
        self._merged.extend(page.changes)
        self._position = page.last
        if page.last < END:
            self._merging = merging
        else:
            index = self.runs.index(merging[0])
            self.runs = (*self.runs[:index], self._merged, *self.runs[index + len(merging) :])
