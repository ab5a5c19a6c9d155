"""The comparison of a secondary index with its table, in both directions."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.integrity.reader import TableReader, lookup_batches
from argosy.sql.integrity.report import Damage, TableFindings
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.storage.catalog import Index
from argosy.sql.storage.index_entries import entry_encoder, format_stored_key, row_keys_of
from argosy.sql.storage.key_names import describe_key
from argosy.sql.storage.row_decoder import KeyValues


class IndexComparison:
    """The comparison for one index. All rows pass through `find_missing`, and `find_stray` follows."""

    def __init__(self, reader: TableReader, index: Index, findings: TableFindings) -> None:
        self.index = index
        self.lacks_entries = False
        self._reader = reader
        self._findings = findings
        self._encoder = entry_encoder(reader.table, index)
        self._entries_of = compile_entries(reader.table, index)
        self._matched = 0

    def find_missing(self, rows: Rows) -> Coro[None]:
        """Report the rows whose entry is absent or has another value."""
        expected: list[tuple[Row, bytes, bytes]] = []
        for row in rows:
            entries = self._expected_entries(row)
            if entries is None:
                self._report_missing(row)
            else:
                expected += [(row, key, value) for key, value in entries]
        stored = yield from self._reader.snapshot.get_many([key for _, key, _ in expected])
        incomplete: Rows = []
        for (row, _, value), stored_value in zip(expected, stored, strict=True):
            if value == stored_value:
                self._matched += 1
            elif not incomplete or incomplete[-1] is not row:
                incomplete.append(row)
        for row in incomplete:
            self._report_missing(row)

    def _expected_entries(self, row: Row) -> KeyValues | None:
        """Return the row's entries. Returns None if an expression of the index fails for the row."""
        try:
            return [(self._encoder.key(each), self._encoder.value(each)) for each in self._entries_of([row])]
        except SqlError:
            return None

    def _report_missing(self, row: Row) -> None:
        if not self.index.building:
            self.lacks_entries = True
            self._findings.add_row(Damage.MISSING_ENTRY, self.index.name, row)

    def find_stray(self) -> Coro[None]:
        """Report the entries that belong to no row.

        An entry holds the primary key of its row, so no two rows have matched the same one. If the index has only as
        many entries as have matched, no row has to be read again.
        """
        stage = f"index {self.index.name}"
        count = yield from self._reader.scan(stage, self._encoder.prefix)
        if count != self._matched:
            yield from self._reader.scan(stage, self._encoder.prefix, self._compare_entries)

    def _describe_entry(self, value: bytes) -> str:
        table = self._reader.table
        if self.index.term_classes:
            return f"a term for {describe_key(table.prefix + value, [table])}"
        return format_stored_key(table, self.index, value)

    def _compare_entries(self, entries: KeyValues) -> Coro[None]:
        expected: set[tuple[bytes, bytes]] = set()
        for batch in lookup_batches(row_keys_of(self._reader.table, self.index, entries)):
            stored = yield from self._reader.snapshot.get_many(batch)
            for row in self._reader.decode([(b"", each) for each in stored if each is not None]):
                expected.update(self._expected_entries(row) or ())
        for key, value in entries:
            if (key, value) not in expected:
                self._findings.add(Damage.STRAY_ENTRY, self.index.name, self._describe_entry(value))
