"""Temporary files, and the sequences and partitions of rows that are stored in them."""

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator
from weakref import finalize

from argosy.node.base.scratch import ScratchFile
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS, SPILL_BLOCK_BYTES, SPILL_PARTITIONS
from argosy.sql.base.memory import Reservation, estimate_batch_bytes
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.spill.codec import BlockCodec
from argosy.sql.executor.spill.workspace import Workspace

Block = tuple[int, int]  # the offsets of its start and its end in a file
CACHED_BLOCKS = 16  # blocks that a spool keeps decoded for access by position


class _OpenFile(ScratchFile):
    """A temporary file with its codec and its share of the disk limit."""

    def __init__(self, workspace: Workspace) -> None:
        super().__init__(workspace.open_file)
        self._workspace = workspace
        self.codec = BlockCodec()

    def append_rows(self, rows: Rows) -> Block:
        """Write rows at the end of the file, and return their place."""
        workspace = self._workspace
        data = self.codec.encode(rows)
        if workspace.disk_used + len(data) > workspace.disk_limit:
            message = f"temporary files exceed the limit of {workspace.disk_limit >> 20} MiB"
            raise SqlError("53400", message, hint="select fewer rows or columns, or raise ARGOSY_SQL_TEMP_MB")
        offset = self.append(data)
        workspace.disk_used += len(data)
        return offset, self.size

    def close(self) -> None:
        """Delete the file, and give up its share."""
        self._workspace.disk_used -= self.size
        super().close()

    def _failure(self, verb: str, error: OSError) -> SqlError:
        return SqlError(
            "53100",
            f"cannot {verb} a temporary file: {error.strerror or error}",
            hint="free some disk space, or set TMPDIR to a directory with more",
        )


class SpillFile:
    """A temporary file of blocks of rows. It is created by the first write, and deleted with its last reference."""

    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace
        self._file: _OpenFile | None = None

    def write(self, rows: Rows) -> Block:
        """Store a block. Raises 53400 if the limit is reached, or 53100 if the file cannot be written."""
        if self._file is None:
            self._file = _OpenFile(self._workspace)
            finalize(self, self._file.close)
        try:
            return self._file.append_rows(rows)
        except SqlError:
            self._file.close()  # The traceback may refer to the file for a long time.
            raise

    def read(self, block: Block) -> Rows:
        """Return the rows of a block. Raises 53100 if the file cannot be read."""
        assert self._file is not None, "a block must be written before it is read"
        return self._file.codec.decode(self._file.read(*block))


class Spool:
    """An append-only sequence of rows.

    The rows that fit into `memory` stay there as `head`. Later rows are written in blocks of about `block_bytes`.
    """

    def __init__(self, file: SpillFile, memory: Reservation | None, block_bytes: int) -> None:
        self._file = file
        self._memory = memory
        self._block_bytes = min(block_bytes, SPILL_BLOCK_BYTES)
        self.head: Rows = []
        self._blocks: list[Block] = []
        self._starts: list[int] = []  # the position of each block's first row
        self._tail: Rows = []
        self._count = 0
        self._cache: dict[int, Rows] = {}

    def __len__(self) -> int:
        return self._count

    def append(self, rows: Rows) -> None:
        """Add rows at the end."""
        if not rows:
            return
        self._count += len(rows)
        memory, batch_bytes = self._memory, estimate_batch_bytes(rows)
        if memory is not None and not memory.is_full:
            memory.add_bytes(batch_bytes)
            if not memory.is_full:
                self.head += rows
                return
            memory.add_bytes(-batch_bytes)
        tail, size = self._tail + rows, max(1, min(BATCH_ROWS, self._block_bytes * len(rows) // batch_bytes))
        full = len(tail) - len(tail) % size
        for start in range(0, full, size):
            self._starts.append(self._count - len(tail) + start)
            self._blocks.append(self._file.write(tail[start : start + size]))
        self._tail = tail[full:]

    def batches(self) -> Iterator[Rows]:
        """Yield all rows in order, in batches that are not empty."""
        yield from in_batches(self.head)
        yield from map(self._file.read, self._blocks)
        if self._tail:
            yield self._tail

    def __getitem__(self, position: int) -> Row:
        if position < len(self.head):
            return self.head[position]
        if position >= self._count - len(self._tail):
            return self._tail[position - self._count + len(self._tail)]
        number = bisect_right(self._starts, position) - 1
        rows = self._cache.get(number)
        if rows is None:
            if len(self._cache) >= CACHED_BLOCKS:
                del self._cache[next(iter(self._cache))]
            rows = self._cache[number] = self._file.read(self._blocks[number])
        return rows[position - self._starts[number]]


def in_batches(rows: Rows) -> Iterator[Rows]:
    """Yield copies of consecutive parts of `rows`."""
    return (rows[start : start + BATCH_ROWS] for start in range(0, len(rows), BATCH_ROWS))


class Partitions:
    """Rows that are distributed over `spools` by the hash of a key, so that each spool can be processed on its own.

    A spool that is still too large is partitioned again at the next `level`, which has another hash function.
    """

    def __init__(self, workspace: Workspace, level: int) -> None:
        file, block_bytes = SpillFile(workspace), min(workspace.allowance // SPILL_PARTITIONS, SPILL_BLOCK_BYTES)
        self._buffers = workspace.reserve()
        self._buffers.add_bytes(block_bytes * SPILL_PARTITIONS)
        self.spools = [Spool(file, None, block_bytes) for _ in range(SPILL_PARTITIONS)]
        self._level = level

    def add(self, keys: Iterable[Hashable], rows: Rows) -> None:
        """Add each row to the spool of its key."""
        parts: list[Rows] = [[] for _ in self.spools]
        level, count = self._level, len(parts)
        for key, row in zip(keys, rows, strict=True):
            parts[(hash((level, key)) >> 16) % count].append(row)
        for spool, part in zip(self.spools, parts, strict=True):
            spool.append(part)
