"""Resolved foreign keys, and batched lookups of their parents and children.

A *value* is the tuple of a foreign key's columns, in the order of its definition. Numbers of different types are equal
in Python if they are equal in SQL, so values of both sides can share a set. They are converted only to encode a key.
"""

from bisect import bisect_right
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cached_property
from itertools import compress
from operator import itemgetter
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import Span
from argosy.sql.base.datatypes.builtin.enums import enum_of
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.datatypes.user_types import map_fields
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import KEYS_MAX, LOOKUP_SPANS
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.executor.locks import lock_keys, locks_writes, reading_after_locks
from argosy.sql.planner.plan import table_fields
from argosy.sql.storage.buckets import Buckets
from argosy.sql.storage.catalog import Column, ForeignKey, Index, Schema, Table
from argosy.sql.storage.index_entries import entry_layout, format_key, is_key_too_long, tuple_getter
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.long_keys import LONG_KEY_LENGTH_MIN, stored_key, stored_spans
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder, compile_decoder
from argosy.sql.storage.transaction import SqlTransaction, get_values
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.contention.modes import KEY_SHARE

Value = tuple[Any, ...]
ValueEncoder = Callable[[Iterable[Value]], dict[Value, bytes]]
RowSink = Callable[[Rows], Coro[None]]
NUMBER_CONVERTERS: dict[Type, Callable[[Any], Any]] = {Type.INTEGER: int, Type.NUMERIC: Decimal, Type.REAL: float}


def convert(value: Any, kind: Type) -> Any:
    """Return a number in another number type, and any other value unchanged."""
    converter = NUMBER_CONVERTERS.get(kind)
    return value if converter is None or not isinstance(value, (int, Decimal, float)) else converter(value)


def referenced_key(child: Table, key: ForeignKey, parent: Table, location: int = -1) -> tuple[tuple[int, ...], Index]:
    """Return the positions of the referenced columns, and their unique index. Raises 42703, 42830 or 42804."""
    names, subject = [each.name for each in parent.visible_columns], f"foreign key {key.name}"
    for name in key.parent_columns:
        if name not in names:
            raise SqlError("42703", f"column {name} named in {subject} does not exist in table {parent.name}", location)
    if not key.parent_columns and parent.has_hidden_key:
        raise SqlError("42830", f"{subject} references table {parent.name}, which has no primary key", location)
    positions = tuple(map(names.index, key.parent_columns)) or parent.primary_key
    if len(positions) != len(key.column_ids):
        raise SqlError(
            "42830", f"{subject} has {len(key.column_ids)} columns but references {len(positions)}", location
        )
    indexes = (each for each in parent.readable_indexes if each.is_key and sorted(each.columns) == sorted(positions))
    index = next(indexes, None)
    if index is None:
        message = f"{subject} references ({parent.column_names(positions)}), which is not a key of table {parent.name}"
        raise SqlError("42830", message, location, "reference the primary key, or add a UNIQUE constraint first")
    for own, other in zip(child.positions_of(key.column_ids), positions, strict=True):
        if mismatch := _type_mismatch(child.columns[own], parent.columns[other]):
            hint = f"give it the type of {parent.name}.{parent.columns[other].name}"
            raise SqlError("42804", f"{subject} compares {mismatch}", location, hint)
    return positions, index


def _type_mismatch(column: Column, target: Column) -> str:
    """Return what keeps a column from referring to `target`, or "" if their types fit."""
    if column.type is not target.type and not (column.type in NUMBER_TYPES and target.type in NUMBER_TYPES):
        return f"column {column.name}, which is {column.type}, with {target.type}"
    if column.declared != target.declared and (enum_of(column) or enum_of(target)):
        return f"an enum type with another type in column {column.name}"
    return ""


def _key_encoder(table: Table, index: Index, positions: Sequence[int], is_mixed: bool) -> ValueEncoder:
    """Return a function that maps values to their key prefixes in `index`, except those that no row can have.

    `is_mixed` means that the two sides have different number types.
    """
    encode_keys = table.key_encoder(index, [positions.index(each) for each in index.entry_columns[: len(positions)]])
    types = [table.columns[each].type for each in positions]

    def convert_exactly(value: Value) -> Value | None:
        converted = tuple(map(convert, value, types))
        too_large = any(type(each) is int and each.bit_length() > 64 for each in converted)
        return None if too_large or converted != value else converted

    def encode(values: Iterable[Value]) -> dict[Value, bytes]:
        possible = list(filter(None, map(convert_exactly, values)) if is_mixed else values)
        return dict(zip(possible, encode_keys(possible), strict=True))

    return encode


def _normalizers(table: Table, index: Index, positions: Sequence[int]) -> list[Converter | None]:
    functions = table.normalizers(index)
    return [functions[index.columns.index(each)] for each in positions]


def _primary_key_decoder(table: Table, index: Index | None) -> RowDecoder:
    """Return the decoder of the primary keys in the entries of an index."""
    assert index is not None, "only index entries hold keys"
    fields, stored = table_fields(table), table.stored_columns(index)
    key_fields = [replace(fields[each], position=stored.index(each)) for each in table.primary_key]
    return compile_decoder(entry_layout(table, index), key_fields, None)


class Link:
    """A foreign key under one catalog version.

    If the parent does not exist, it counts as empty. If it has no matching key, `problem` holds the error, which is
    raised when a child needs a parent.
    """

    def __init__(self, child: Table, key: ForeignKey, parent: Table | None) -> None:
        self.child, self.key, self.parent = child, key, parent
        self.positions = child.positions_of(key.column_ids)
        self.value_of = tuple_getter(self.positions)
        self.parent_positions: tuple[int, ...] = ()
        self.problem: SqlError | None = None
        self._parent_key: ValueEncoder | None = None
        self._parent_index: Index | None = None  # It is set unless the link references the primary key.
        self._parent_buckets: Buckets | None = None
        self._is_mixed = False
        self._normalizers: list[Converter | None] = []  # of the parent's key, by `positions`, if that is normalized
        if parent is not None:
            try:
                self.parent_positions, index = referenced_key(child, key, parent)
            except SqlError as error:
                self.problem = error
            else:
                pairs = zip(self.positions, self.parent_positions, strict=True)
                self._is_mixed = any(child.columns[own].type is not parent.columns[other].type for own, other in pairs)
                self._parent_key = _key_encoder(parent, index, self.parent_positions, self._is_mixed)
                self._parent_index = None if index.is_primary else index
                self._parent_buckets = parent.buckets(index)
                if index.normalized:
                    self._normalizers = _normalizers(parent, index, self.parent_positions)
                    self.value_of = lambda row: self.normalized(tuple(row[each] for each in self.positions))

    def normalized(self, value: Value) -> Value:
        """Return a parent's value as `value_of` returns it for its children, in which the jsonb 1.0 may be 1."""
        return tuple(map_fields(self._normalizers, value)) if self._normalizers else value

    @cached_property
    def has_equal_types(self) -> bool:
        """Whether each column has the type of the one that it references, with the same modifiers."""
        own = [self.child.columns[each] for each in self.positions]
        other = [] if self.parent is None else [self.parent.columns[each] for each in self.parent_positions]
        return [(each.type, each.declared) for each in own] == [(each.type, each.declared) for each in other]

    def action(self, is_delete: bool) -> str:
        """Return the action for the children of a parent that is deleted, or else whose key changes."""
        return self.key.on_delete if is_delete else self.key.on_update

    def values_to_check(self, values: Iterable[Value]) -> list[Value]:
        """Return the distinct values that need a parent. With MATCH FULL, those with only some NULLs do, in vain."""
        nulls_max = len(self.positions) - 1 if self.key.match_full else 0
        return [each for each in dict.fromkeys(values) if each.count(None) <= nulls_max]

    def violation(self, value: Value, problem: str, hint: str = "") -> SqlError:
        """Return the 23503 error for a child's value."""
        subject = f"foreign key {self.key.name} of table {self.child.name}"
        message = f"key {format_key(self.child, self.positions, value)} {problem}, which violates {subject}"
        key = format_key(self.child, self.positions, value, postgres=True)
        return SqlError("23503", message, hint=hint).for_postgres(
            f'insert or update on table "{self.child.name}" violates foreign key constraint "{self.key.name}"',
            detail=f"Key {key} {problem}."
            if None in value
            else f'Key {key} is not present in table "{self.key.parent}".',
            table=self.child.name,
            constraint=self.key.name,
        )

    def missing_parent(self, value: Value) -> SqlError:
        """Return the error for a child whose value no parent has."""
        if None in value:
            return self.violation(value, "mixes NULL with other values", "MATCH FULL allows all NULLs or none")
        hint = "" if self.parent is not None else f"table {self.key.parent} does not exist"
        return self.violation(value, f"is not present in table {self.key.parent}", hint)

    def still_referenced(self, value: Value) -> SqlError:
        """Return the error for a parent that was deleted or changed although it has children."""
        assert self.parent is not None, "only an existing table can lose rows"
        key = format_key(self.parent, self.parent_positions, value)
        message = (
            f"key {key} of table {self.parent.name} is still referenced from table {self.child.name}, which violates "
            f"foreign key {self.key.name}"
        )
        key, child = format_key(self.parent, self.parent_positions, value, postgres=True), self.child.name
        return SqlError("23503", message, hint="delete or change the referencing rows first").for_postgres(
            f'update or delete on table "{self.parent.name}" violates foreign key constraint "{self.key.name}" on '
            f'table "{child}"',
            detail=f'Key {key} is still referenced from table "{child}".',
            table=child,
            constraint=self.key.name,
        )

    def parent_keys(self, values: Iterable[Value]) -> dict[Value, bytes]:
        """Return the key of the parent's row or unique entry for each of `values` that can have a parent."""
        if self.problem is not None or self._parent_key is None:
            return {}
        keys = self._parent_key([each for each in values if None not in each])
        if self._parent_buckets is None and max(map(len, keys.values()), default=0) < LONG_KEY_LENGTH_MIN:
            return keys
        if self._parent_index is None:
            keys = {value: key for value, key in keys.items() if not is_key_too_long(key)}
        return {value: stored_key(key, self._parent_buckets) for value, key in keys.items()}

    def without_parent(
        self, values: Sequence[Value], transaction: KvTransaction, lock: bool = False, known: Mapping[bytes, bool] = {}
    ) -> Coro[list[Value]]:
        """Return those of `values` that no parent has. With `lock`, READ COMMITTED keeps the others from losing it.

        `known` tells for some `parent_keys` whether they exist.
        """
        if self.problem is not None:
            raise SqlError(self.problem.state, self.problem.message, hint=self.problem.hint)
        keys = self.parent_keys(values)
        exists = (yield from self._lock_parents(keys.values(), transaction)) if lock else dict(known)
        if unknown := [key for key in keys.values() if key not in exists]:
            with reading_after_locks(transaction):
                stored = yield from get_values(transaction, unknown)
            exists.update(zip(unknown, map(bool, stored), strict=True))  # No row or entry is empty.
        return [each for each in values if each not in keys or not exists[keys[each]]]

    def unlocked_parents(self, values: Iterable[Value], transaction: SqlTransaction) -> list[bytes]:
        """Return the range keys of those locks of `without_parent` that are still missing, and that need no read."""
        if self.parent is None or self._parent_index is not None or not locks_writes(transaction, self.parent):
            return []
        held = locks_of(transaction)
        keys = map(transaction.range_key, self.parent_keys(values).values())
        return [key for key in keys if key not in transaction.state.writes and key not in held.wanted]

    def _lock_parents(self, keys: Iterable[bytes], transaction: KvTransaction) -> Coro[dict[bytes, bool]]:
        """Keep the parents that the transaction has not written. Returns for some of them whether they exist."""
        assert isinstance(transaction, SqlTransaction), "only the statement of a session locks parents"
        unwritten = _unwritten(keys, transaction)
        if self.parent is None or not unwritten or not locks_writes(transaction, self.parent):
            return {}
        if self._parent_index is not None:  # FOR UPDATE locks only the row, and a writer locks that before its entries.
            entries = yield from read_rows(unwritten, transaction)
            rows = self.parent.row_keys(self._decode_parent_keys(entries, ()))
            yield from lock_keys(transaction, self.parent, _unwritten(rows, transaction), KEY_SHARE)
        exists = (yield from lock_keys(transaction, self.parent, unwritten, KEY_SHARE)).exists
        return {key[1:]: each for key, each in exists.items()}

    @cached_property
    def _decode_parent_keys(self) -> RowDecoder:
        assert self.parent is not None, "the link has a parent"
        return _primary_key_decoder(self.parent, self._parent_index)

    # -- Children ----------------------------------------------------------------------------------------------------

    @cached_property
    def child_index(self) -> Index | None:
        """An index of the child that starts with the foreign key's columns, if there is one."""
        width, columns = len(self.positions), set(self.positions)
        indexes = (each for each in self.child.readable_indexes if set(each.columns[:width]) == columns)
        return next(filter(self._keeps_children_together, indexes), None)

    def _keeps_children_together(self, index: Index) -> bool:
        """Return whether an index of the child normalizes each column that the parent's key does."""
        return all(compress(_normalizers(self.child, index, self.positions), self._normalizers))

    def child_key(self, row: Row) -> bytes:
        """Return the key of a whole row of the child."""
        return self.child.row_key([row[each] for each in self.child.primary_key])

    @cached_property
    def decode_children(self) -> RowDecoder:
        """The decoder for whole rows of the child."""
        return compile_decoder(self.child.layout, table_fields(self.child), None)

    @cached_property
    def _decode_child_keys(self) -> RowDecoder:
        return _primary_key_decoder(self.child, self.child_index)

    def read_children(
        self, values: Collection[Value], transaction: SqlTransaction, sink: RowSink, is_part: bool = False
    ) -> Coro[None]:
        """Pass the children that have one of `values` to `sink`, in batches. Without an index, this reads all rows.

        It does so for many values too, unless they are only one part of a large statement's.
        """
        wanted, value_of, index = set(map(self.normalized, values)), self.value_of, self.child_index

        def select(pairs: KeyValues) -> Coro[None]:
            if rows := [row for row in self.decode_children(pairs, ()) if value_of(row) in wanted]:
                yield from sink(rows)

        if index is None or (len(wanted) > KEYS_MAX and not is_part):
            page = ScanPage([], self.child.prefix)
            while page.resume_key is not None:
                page = yield from transaction.scan_page(page.resume_key, prefix_end(self.child.prefix))
                yield from select(page.rows)
            return
        encode = _key_encoder(self.child, index, self.positions, self._is_mixed)
        buckets = self.child.buckets(index)
        spans = sorted({span for prefix in encode(wanted).values() for span in stored_spans(prefix, buckets)})
        while spans:
            pairs, spans = yield from (_scan_across if len(wanted) > KEYS_MAX else _scan_each)(spans, transaction)
            if not index.is_primary:
                keys = self.child.row_keys(self._decode_child_keys(pairs, ()))
                pairs = yield from read_rows(keys, transaction)
            yield from select(pairs)


def _scan_each(spans: list[Span], transaction: SqlTransaction) -> Coro[tuple[KeyValues, list[Span]]]:
    """Read one page of each of the first spans. Returns the pairs, and the spans that remain."""
    batch, spans = spans[:LOOKUP_SPANS], spans[LOOKUP_SPANS:]
    pages = yield from transaction.scan_pages(batch, limit=None, reverse=False)
    spans += [(page.resume_key, end) for page, (_, end) in zip(pages, batch, strict=True) if page.resume_key]
    return [pair for page in pages for pair in page.rows], spans


def _scan_across(spans: list[Span], transaction: KvTransaction) -> Coro[tuple[KeyValues, list[Span]]]:
    """Read one page across sorted and disjoint spans. Returns like `_scan_each`."""
    page, end_of = (yield from transaction.scan_page(spans[0][0], spans[-1][1])), itemgetter(1)
    pairs = [pair for pair in page.rows if spans[bisect_right(spans, pair[0], key=end_of)][0] <= pair[0]]
    if page.resume_key is None or not (rest := spans[bisect_right(spans, page.resume_key, key=end_of) :]):
        return pairs, []
    rest[0] = max(rest[0][0], page.resume_key), rest[0][1]
    return pairs, rest


def _unwritten(keys: Iterable[bytes], transaction: KvTransaction) -> list[bytes]:
    """Return, in order and once each, those keys for which the transaction has no write."""
    by_range_key = {transaction.range_key(key): key for key in keys}
    written = transaction.state.writes.find(by_range_key)
    return sorted([key for range_key, key in by_range_key.items() if range_key not in written])


def read_rows(keys: Sequence[bytes], transaction: KvTransaction) -> Coro[list[tuple[bytes, bytes]]]:
    """Return the key-value pairs of those `keys` that exist."""
    stored = (yield from get_values(transaction, keys)) if keys else []
    return [(key, row) for key, row in zip(keys, stored, strict=True) if row is not None]


def scan_table(table: Table, transaction: KvTransaction, sink: Callable[[KeyValues], bool | None]) -> Coro[bool]:
    """Pass the stored rows of a table to `sink`, page by page, until it returns True. Returns whether it did."""
    start: bytes | None = table.prefix
    while start is not None:
        page = yield from transaction.scan_page(start, prefix_end(table.prefix))
        if sink(page.rows):
            return True
        start = page.resume_key
    return False


@dataclass(frozen=True, slots=True)
class TableLinks:
    """The foreign keys of a table, and those that reference it."""

    to_parents: tuple[Link, ...]
    to_children: tuple[Link, ...]


NO_LINKS = TableLinks((), ())


def table_links(table: Table, schema: Schema, transaction: KvTransaction) -> Coro[TableLinks]:
    """Return the links of a table, which are cached with the schema."""
    links = yield from schema.derived(transaction, _links_by_name, table.name)
    return links or (yield from _read_links(schema, transaction, table))  # The table may come from an older schema.


def _links_by_name(schema: Schema, transaction: KvTransaction, name: str) -> Coro[TableLinks | None]:
    table = yield from schema.table(transaction, name)
    return None if table is None else (yield from _read_links(schema, transaction, table))


def _read_links(schema: Schema, transaction: KvTransaction, table: Table) -> Coro[TableLinks]:
    to_parents = []
    for key in table.foreign_keys:
        to_parents.append(Link(table, key, (yield from schema.table(transaction, key.parent))))
    to_children = [Link(*each, table) for each in (yield from schema.referencing(transaction, table.name))]
    return TableLinks(tuple(to_parents), tuple(each for each in to_children if each.problem is None))
