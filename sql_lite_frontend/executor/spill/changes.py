"""The changes of a statement that has outgrown the memory, in a temporary file."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from argosy.sql.base.rows import Rows
from argosy.sql.executor.spill.stored_rows import StoredRows
from argosy.sql.storage.catalog import Index
from argosy.txn.client.spill.runs import Changes, Run, RunFile, RunSet
from argosy.txn.client.spill.writes import require_within_limits


class RowChanges(NamedTuple):
    """A batch of written rows. `old_rows` is empty for an insert, and `new_rows` for a delete.

    An old row starts with the columns at `old_positions`. A new row is complete.
    """

    old_positions: tuple[int, ...]
    old_rows: Rows
    new_rows: Rows


class Writes:
    """Writes that arrive in parts. They can be searched, and read back with every repetition of a key."""

    def __init__(self, file: RunFile) -> None:
        self._parts: list[Run] = []
        self._merged = RunSet(file)

    def add(self, changes: Mapping[bytes, bytes | None]) -> None:
        """Store a part. Raises BadInput if there are more writes than a transaction can have."""
        if changes:
            self._parts.append(Run(self._merged.file, changes))
            self._merged.runs += (self._parts[-1],)
            require_within_limits(self._merged.count, self._merged.size)

    def find(self, keys: list[bytes]) -> Changes:
        """Return the writes of those `keys` that have one."""
        return self._merged.find(sorted(keys))

    def pages(self) -> Iterator[Changes]:
        """Yield all writes, in pages of bounded size."""
        return (page for part in self._parts for page in part.pages() if page)


class SpilledChanges:
    """The earlier contents of a `WriteBuffer`.

    `new_keys` holds the puts whose keys must not exist, and `puts` the others. A value of `conditional_deletes` lists
    the values for which its key is deleted.
    """

    def __init__(self, file: RunFile) -> None:
        self._file = file
        self.puts, self.new_keys, self.deletes, self.conditional_deletes, self.visited = (
            Writes(file) for _ in range(5)
        )
        self._changes: list[list[tuple[tuple[int, ...], StoredRows, StoredRows]]] = []
        self._unchecked: list[tuple[Index, StoredRows]] = []

    def add_changes(self, changes: list[RowChanges]) -> None:
        """Store the rows of one part, with all changes of the same kind in one batch."""
        batches: dict[tuple[tuple[int, ...], bool, bool], tuple[Rows, Rows]] = {}
        for positions, old_rows, new_rows in changes:
            all_old, all_new = batches.setdefault((positions, bool(old_rows), bool(new_rows)), ([], []))
            all_old.extend([row[: len(positions)] for row in old_rows])
            all_new.extend(new_rows)
        file = self._file
        self._changes.append(
            [(kind[0], StoredRows(file, old), StoredRows(file, new)) for kind, (old, new) in batches.items()]
        )

    def changes(self) -> Iterator[list[RowChanges]]:
        """Yield the rows of each part."""
        for part in self._changes:
            yield [RowChanges(positions, list(old), list(new)) for positions, old, new in part]

    def add_unchecked(self, index: Index, values: list[bytes]) -> None:
        """Store values that were written to the index of a deferrable constraint."""
        self._unchecked.append((index, StoredRows(self._file, [(each,) for each in values])))

    def unchecked(self) -> Iterator[tuple[Index, list[bytes]]]:
        """Yield the arguments of each call of `add_unchecked`."""
        for index, rows in self._unchecked:
            yield index, [value for (value,) in rows]
