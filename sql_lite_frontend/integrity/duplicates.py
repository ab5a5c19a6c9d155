"""The search for rows whose unique keys are equal in SQL. It reads the table, because the index may be damaged."""

from contextlib import suppress

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.executor.spill.spool import Partitions
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.integrity.reader import TableReader
from argosy.sql.integrity.report import Damage, TableFindings
from argosy.sql.integrity.values import compared_form, convert_each
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import format_values, shown_key_names
from argosy.sql.storage.key_encoding import encode_tuple
from argosy.sql.storage.row_decoder import KeyValues


def can_store_duplicates(table: Table, index: Index) -> bool:
    """Return whether equal values can have different keys in an index."""
    return not index.unique or any(_converters(table, index))


def _converters(table: Table, index: Index) -> list[Converter | None]:
    return [compared_form(table.key_column(index, each)) for each in index.columns]


class _SeenKeys:
    """A set of keys. Once its memory is full, unknown keys go to `overflow`, whose spools are searched afterwards."""

    def __init__(self, workspace: Workspace, level: int) -> None:
        self.overflow = Partitions(workspace, level)
        self._memory = workspace.reserve()
        self._keys: set[bytes] = set()

    def add(self, keyed_values: Rows) -> Rows:
        """Add tuples that start with their key. Returns those whose key is known to be a repetition."""
        has_room = not (self._keys and self._memory.is_full)
        repeated: Rows = []
        new: Rows = []
        for each in keyed_values:
            (repeated if each[0] in self._keys else new).append(each)
            if has_room:
                self._keys.add(each[0])
        if not has_room:
            self.overflow.add([each[0] for each in new], new)
        elif new:
            self._memory.add(new)
        return repeated


class DuplicateSearch:
    """The search for one unique index or primary key."""

    def __init__(self, reader: TableReader, index: Index, findings: TableFindings, workspace: Workspace) -> None:
        self._reader = reader
        self._index = index
        self._findings = findings
        self._workspace = workspace
        self._name = index.name or reader.table.primary_key_constraint
        self._entries_of = compile_entries(reader.table, index)
        self._converters = _converters(reader.table, index)
        self._seen = _SeenKeys(workspace, level=0)
        self._spilled_rows_read = 0

    def run(self) -> Coro[None]:
        """Report each row that has the key of an earlier one."""
        yield from self._reader.scan(f"keys of {self._name}", self._reader.table.prefix, self._visit)
        yield from self._search_overflow(level=1)

    def _visit(self, pairs: KeyValues) -> Coro[None]:
        yield from ()
        keys: Rows = []
        for row in self._reader.decode(pairs):
            with suppress(SqlError):  # The comparison of the index has reported such a row.
                keys += [each[: len(self._index.columns)] for each in self._entries_of([row])]
        if not self._index.nulls_not_distinct:
            keys = [each for each in keys if None not in each]
        self._add([(encode_tuple(convert_each(self._converters, each)), *each) for each in keys])

    def _add(self, keyed_values: Rows) -> None:
        names = shown_key_names(self._reader.table, self._index)
        for each in self._seen.add(keyed_values):
            self._findings.add(Damage.DUPLICATE, self._name, format_values(names, each[1:], postgres=False))

    def _search_overflow(self, level: int) -> Coro[None]:
        for spool in filter(None, self._seen.overflow.spools):
            self._seen = _SeenKeys(self._workspace, level)
            for batch in spool.batches():
                self._add(batch)
                self._spilled_rows_read += len(batch)
                yield from self._workspace.pace(len(batch), self._reader.snapshot)
                yield from self._reader.progress(f"spilled keys of {self._name}", self._spilled_rows_read)
            yield from self._search_overflow(level + 1)
