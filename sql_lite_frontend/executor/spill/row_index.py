"""Collections that are searched by key and that continue in a temporary file when their memory is used up."""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any

from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.executor.spill.spool import Block, SpillFile
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.expression.compiler import Rows

Key = tuple[Any, ...]
SEGMENT_BYTES = 16 << 20  # Writing a segment blocks the event loop, which limits its size.
BLOCK_ROWS = 16  # A lookup decodes a whole block.


class RowIndex:
    """Rows by key, in a temporary file.

    The file consists of segments, each sorted by the hash of the key. The hashes stay in memory, at 8 bytes per row, so
    a lookup reads only the blocks that hold its rows.
    """

    def __init__(self, workspace: Workspace) -> None:
        self._file = SpillFile(workspace)
        self._memory = workspace.reserve(min(workspace.memory_limit, SEGMENT_BYTES))
        self._segments: list[tuple[array[int], list[Block]]] = []
        self._buffer: dict[Key, Rows] = {}

    def add(self, keys: Rows, rows: Rows) -> None:
        """Add each row under its key."""
        for key, row in zip(keys, rows, strict=True):
            self._buffer.setdefault(key, []).append(row)
        if rows:
            self._memory.add_bytes(len(rows) * estimate_row_bytes(keys[0] + rows[0]))
        if self._memory.is_full:
            self._write_segment()

    def _write_segment(self) -> None:
        keys = sorted(self._buffer, key=hash)
        entries = [key + row for key in keys for row in self._buffer[key]]
        hashes = array("q", (hash(key) for key in keys for _ in self._buffer[key]))
        blocks = [self._file.write(entries[start : start + BLOCK_ROWS]) for start in range(0, len(entries), BLOCK_ROWS)]
        self._segments.append((hashes, blocks))
        self._buffer = {}
        self._memory.release()

    def find(self, key: Key) -> Iterator[Rows]:
        """Yield the rows of `key` in batches, in the order in which they were added."""
        code, width = hash(key), len(key)
        for hashes, blocks in self._segments:
            first = bisect_left(hashes, code)
            if first < len(hashes) and hashes[first] == code:
                last = bisect_right(hashes, code, first) - 1
                for block in blocks[first // BLOCK_ROWS : last // BLOCK_ROWS + 1]:
                    yield [entry[width:] for entry in self._file.read(block) if entry[:width] == key]
        yield self._buffer.get(key, [])

    def entries(self) -> Iterator[tuple[Any, ...]]:
        """Yield every row with its key in front."""
        for _, blocks in self._segments:
            yield from chain.from_iterable(map(self._file.read, blocks))
        yield from (key + row for key, rows in self._buffer.items() for row in rows)


class RowSet:
    """A set of rows of any size."""

    def __init__(self, workspace: Workspace) -> None:
        self._workspace, self._memory = workspace, workspace.reserve()
        self._rows: dict[Key, None] = {}
        self._count = 0
        self._overflow: RowIndex | None = None

    @property
    def has_spilled(self) -> bool:
        """Whether the set has outgrown its memory."""
        return self._overflow is not None

    def add_new(self, rows: Iterable[Key]) -> Rows:
        """Add the rows, and return those that were not in the set."""
        members = self._rows if self._overflow is None else self
        new_rows = [row for row in dict.fromkeys(rows) if row not in members]
        if not new_rows:
            return new_rows
        self._count += len(new_rows)
        if not self._memory.is_full:
            self._memory.add(new_rows)
            self._rows.update(dict.fromkeys(new_rows))
        else:
            self._overflow = self._overflow or RowIndex(self._workspace)
            self._overflow.add(new_rows, [()] * len(new_rows))
        return new_rows

    def __contains__(self, row: Any) -> bool:
        return row in self._rows or (self._overflow is not None and any(self._overflow.find(row)))

    def __iter__(self) -> Iterator[Key]:
        return chain(self._rows, () if self._overflow is None else self._overflow.entries())

    def __len__(self) -> int:
        return self._count


class ValueSet:
    """A view of a `RowSet` of one column as a set of values."""

    def __init__(self, rows: RowSet) -> None:
        self._rows = rows

    def __contains__(self, value: Any) -> bool:
        return (value,) in self._rows

    def __iter__(self) -> Iterator[Any]:
        return (value for (value,) in self._rows)

    def __len__(self) -> int:
        return len(self._rows)
