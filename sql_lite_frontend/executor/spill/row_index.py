"""Collections that are searched by key and that continue in a temporary file when their memory is used up."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import chain
from struct import Struct

from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.spill.spool import SpillFile, Spool
from argosy.sql.executor.spill.workspace import Workspace

BLOCK_BYTES = 3 << 10  # A lookup decodes a whole block.
BUCKET_BITS = 12
_RECORD = Struct("<4sI")  # a part of the key's hash, and the position of the row


class RowIndex:
    """Rows by key, in a temporary file.

    The rows are stored in the order of their arrival. Memory holds a record for each, in the bucket of its key's hash,
    so a lookup reads only the blocks that hold its rows. A bucket is searched as a byte string, which is so fast that
    their number need not grow.
    """

    def __init__(self, workspace: Workspace) -> None:
        self._entries = Spool(SpillFile(workspace), None, BLOCK_BYTES)
        self._buckets = defaultdict[int, bytearray](bytearray)
        self._memory = workspace.reserve()

    def _locate(self, key: Row) -> tuple[bytearray, bytes]:
        """Return the bucket of a key, and the start of its records."""
        code, bucket = divmod(hash(key), 1 << BUCKET_BITS)
        return self._buckets[bucket], (code & 0xFFFF_FFFF).to_bytes(4)

    def add(self, keys: Rows, rows: Rows) -> None:
        """Add each row under its key."""
        for position, key in enumerate(keys, len(self._entries)):
            bucket, code = self._locate(key)
            bucket += _RECORD.pack(code, position)
        self._entries.append([key + row for key, row in zip(keys, rows, strict=True)])
        self._memory.add_bytes(2 * _RECORD.size * len(rows))  # The spool's list of blocks takes as much again.

    def find(self, key: Row) -> Iterator[Rows]:
        """Yield the rows of `key` in batches, in the order in which they were added."""
        (bucket, code), offset, rows = self._locate(key), -1, Rows()
        while (offset := bucket.find(code, offset + 1)) >= 0:
            if not offset % _RECORD.size:
                entry = self._entries[_RECORD.unpack_from(bucket, offset)[1]]
                if entry[: len(key)] == key:
                    rows.append(entry[len(key) :])
            if len(rows) == BATCH_ROWS:
                yield rows
                rows = []
        yield rows

    def entries(self) -> Iterator[Row]:
        """Yield every row with its key in front."""
        return chain.from_iterable(self._entries.batches())


class RowSet:
    """A set of rows of any size."""

    def __init__(self, workspace: Workspace) -> None:
        self._workspace, self._memory = workspace, workspace.reserve()
        self._rows: dict[Row, None] = {}
        self._count = 0
        self._overflow: RowIndex | None = None

    @property
    def has_spilled(self) -> bool:
        """Whether the set has outgrown its memory."""
        return self._overflow is not None

    def add_new(self, rows: Iterable[Row]) -> Rows:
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

    def __contains__(self, row: Value) -> bool:
        return row in self._rows or (self._overflow is not None and any(self._overflow.find(row)))

    def __iter__(self) -> Iterator[Row]:
        return chain(self._rows, () if self._overflow is None else self._overflow.entries())

    def __len__(self) -> int:
        return self._count


class ValueSet:
    """A view of a `RowSet` of one column as a set of values."""

    def __init__(self, rows: RowSet) -> None:
        self._rows = rows

    def __contains__(self, value: object) -> bool:
        return (value,) in self._rows

    def __iter__(self) -> Iterator[Value]:
        return (value for (value,) in self._rows)

    def __len__(self) -> int:
        return len(self._rows)
