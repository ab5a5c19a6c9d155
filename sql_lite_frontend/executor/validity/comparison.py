"""The comparison of stored results with those that this process computes. Each page stands alone."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import LOOKUP_KEYS
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import Type
from argosy.sql.expression.compiler import compile_filter
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.defaults import bind_stored
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.planner.stored.long_decimals import may_be_long
from argosy.sql.storage.descriptors import Index, Table
from argosy.sql.storage.index_entries import entry_encoder, row_keys_of
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.row_decoder import KeyValues, compile_decoder
from argosy.txn.client.transaction import KvTransaction

_STATEMENT_ERRORS = ("53", "57")  # A lack of memory or a cancellation says nothing about a row.


class Progress(NamedTuple):
    """The start of the next page, or None at the end, and the names of all that has differed so far."""

    next_key: bytes | None
    differing: tuple[str, ...] = ()


@dataclass(slots=True)
class IndexVerification:
    """An engine's own progress in comparing the index at `prefix` with its table, while it has this `record`."""

    prefix: bytes
    record: tuple[str, ...]
    progress: Progress


def unless_failing(compute: Callable[[], Rows]) -> Rows | None:
    """Return the rows that a function computes, or None if it fails for one of them."""
    try:
        return compute()
    except SqlError as error:
        if error.state.startswith(_STATEMENT_ERRORS):
            raise
        return None


class EntryComparison:
    """The comparison of an index with its table. It reads the rows and then the entries, and ends at a mismatch."""

    def __init__(self, table: Table, index: Index) -> None:
        self._table = table
        self._encoder = entry_encoder(table, index)
        self._decode = compile_decoder(table.layout, table_fields(table), None)
        self._entries_of = compile_entries(table, index)

    def compare_page(self, snapshot: KvTransaction, start: bytes) -> Coro[Progress]:
        """Compare the rows or the entries from a key on. The first key is the prefix of the table."""
        prefix = self._encoder.prefix
        reads_rows = not start.startswith(prefix)
        end = prefix_end(self._table.prefix if reads_rows else prefix)
        page = yield from snapshot.scan_page(start, end, LOOKUP_KEYS)
        matches = self._have_entries if reads_rows else self._have_rows
        if not (yield from matches(snapshot, page.rows)):
            return Progress(None, (self._encoder.index.name,))
        return Progress(page.resume_key or (prefix if reads_rows else None))

    def _expected_entries(self, rows: KeyValues) -> KeyValues | None:
        entries = unless_failing(lambda: self._entries_of(self._decode(rows, ())))
        return None if entries is None else [(self._encoder.key(each), self._encoder.value(each)) for each in entries]

    def _have_entries(self, snapshot: KvTransaction, rows: KeyValues) -> Coro[bool]:
        if (expected := self._expected_entries(rows)) is None:
            return False
        stored = yield from snapshot.get_many([key for key, _ in expected])
        return stored == [value for _, value in expected]

    def _have_rows(self, snapshot: KvTransaction, entries: KeyValues) -> Coro[bool]:
        stored = yield from snapshot.get_many(row_keys_of(self._table, self._encoder.index, entries))
        expected = self._expected_entries([(b"", each) for each in stored if each is not None])
        return set(expected or ()).issuperset(entries)


class RowComparison:
    """The CHECK constraints and generated columns of a table that can have long decimals. `texts` identifies them."""

    def __init__(self, table: Table) -> None:
        self.texts: tuple[str, ...] = ()
        self._table = table
        self._fields = table_fields(table, table.name)
        self._violations: dict[str, Expression] = {}
        binder = row_binder(self._fields)
        for check in table.checks:
            if check.validated:
                condition = binder.bind_condition(parse_stored_expression(check.text))
                self._add(f"check constraint {check.name}", check.text, "is_false", condition)
        for column, field in zip(table.columns, self._fields, strict=True):
            if column.generated:
                value = bind_stored(column, column.generated, binder)
                self._add(f"generated column {column.name}", column.generated, "distinct_from", value, field)

    def _add(self, name: str, text: str, violation: str, *operands: Expression) -> None:
        if may_be_long(operands):
            self.texts += (name, text)
            self._violations[name] = Operation(violation, operands, Type.BOOLEAN, False)

    def compare_page(self, snapshot: KvTransaction, start: bytes) -> Coro[Progress]:
        """Compare the rows from a key on."""
        page = yield from snapshot.scan_page(start, prefix_end(self._table.prefix), LOOKUP_KEYS)
        rows = compile_decoder(self._table.layout, self._fields, None)(page.rows, ())
        return Progress(page.resume_key, tuple(name for name in self._violations if self._differs(name, rows)))

    def _differs(self, name: str, rows: Rows) -> bool:
        select = compile_filter(self._violations[name], self._fields)
        return unless_failing(lambda: select(rows, ())) != []
