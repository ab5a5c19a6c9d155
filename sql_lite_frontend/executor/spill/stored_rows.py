"""The rows that a large transaction must keep until its statement ends, or until its commit."""

from collections.abc import Iterator

from argosy.node.base.codec import FastStruct
from argosy.sql.base.rows import Row, Rows
from argosy.txn.client.context import MemoryLimits
from argosy.txn.client.spill.runs import RunFile
lazy from argosy.sql.executor.spill.codec import BlockCodec


class StoredRows:
    """Rows of equal width in a temporary file, which are read back at once. Both steps raise Unavailable."""

    __slots__ = ("_codec", "_count", "_file", "_first", "_last")

    def __init__(self, file: RunFile, rows: Rows) -> None:
        self._file, self._codec, self._count = file, BlockCodec(), len(rows)
        data = self._codec.encode(rows)
        self._first = file.append(data)
        self._last = self._first + len(data)

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Row]:
        return iter(self._codec.decode(self._file.read(self._first, self._last)))


class KeptRows(FastStruct):
    """The amount of rows that a transaction has kept, and the file for those beyond its limits."""

    count: int = 0
    size: int = 0
    file: RunFile | None = None

    def add(self, rows: Rows, size: int, limits: MemoryLimits) -> Rows | StoredRows:
        """Return rows of `size` bytes in the form in which they wait."""
        self.count += len(rows)
        self.size += size
        if self.count <= limits.keys and self.size <= limits.size:
            return rows
        self.file = self.file or RunFile(limits.open_file)
        return StoredRows(self.file, rows)
