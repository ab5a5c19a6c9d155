"""The descriptors of tables, columns, indexes, constraints, views and sequences.

A new field needs a default, and in `since` the cluster version that allows any other value. Descriptors are stored by
field name, without the fields that have their default (sql_lite_frontend/storage/descriptor_encoding.py). A field's
name is therefore part of the stored format.

Expressions and queries are stored as SQL text, which shows its dialect (sql_lite_frontend/parser/stored.py).
"""

from collections.abc import Callable
from collections.abc import Sequence as Items
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import NamedTuple

from argosy.sql.base.datatypes.builtin.text import NAME_BYTES_MAX as POSTGRES_NAME_BYTES_MAX
from argosy.sql.base.datatypes.definition import Converter, DataType
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.datatypes.user_types import Composite, map_fields, record_type
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_keys, encode_tuple, index_prefix, row_counter_key
from argosy.sql.storage.routines import Trigger
lazy from argosy.sql.storage.buckets import Buckets
lazy from argosy.sql.storage.padding import padded_positions
lazy from argosy.sql.storage.row_encoding import OlderRows, RowLayout, row_layout
lazy from argosy.sql.storage.wide_numerics import wide_columns

# In `Index.columns`, the position of the index's first expression. It is above every column position.
FIRST_EXPRESSION = 1 << 12
KeyEncoder = Callable[[Items[Row]], list[bytes]]


@dataclass(frozen=True, slots=True)
class Column:
    """A column descriptor.

    - `default` is a constant default encoded as a one-column row, or empty. `default_text` is the source text of a
      default that is computed for each row.
    - `id` survives renames and is never reused within the table. The table assigns it if it is 0.
    - `missing` is the column's value in rows that were written before it was added, encoded like `default`.
    - A `hidden` column has no name in SQL. Hidden columns come after all others.
    - `declared` is the type as declared, such as `CHAR(2)`. It is None if `type` says everything.
    - `sequence` names the sequence that the column owns, which is dropped with it. `identity` is empty, `serial`,
      `always`, `by default` or `autoincrement`.
    - With `autoincrement`, the sequence serves a key that follows the highest one in the table.
    - `manual_key` marks an integer primary key that is not generated when a row has none.
    - `generated` is the source text of the expression from which the column is computed, or empty.
    - `default_source` is the text of a constant `default` in PostgreSQL's dialect, which only pg_get_expr shows.
    - `domain` is the domain of the column or of its elements. `type` and `declared` are then those of its base type.
      With `inherits_default`, the default is a copy of the domain's.
    - `collation` is the name after COLLATE, or empty. Only the catalog shows it, because all order by code point.
    """

    name: str
    type: Type
    not_null: bool
    default: bytes = b""
    id: int = 0
    missing: bytes = b""
    hidden: bool = False
    declared: DataType | None = None
    default_text: str = ""
    identity: str = ""
    sequence: str = ""
    comment: str = ""
    autoincrement: bool = False
    manual_key: bool = False
    generated: str = ""
    default_source: str = ""
    domain: DataType | None = None
    inherits_default: bool = False
    collation: str = ""

    @property
    def full_type(self) -> TypeInfo:
        """The type as it was declared, which may be a domain."""
        return TypeInfo(self.type, True, self.domain or self.declared)

    @property
    def has_default(self) -> bool:
        """Whether the column's own definition gives it a value when a row has none."""
        return bool(self.default or self.default_text or self.identity or self.autoincrement or self.generated)


@dataclass(frozen=True, slots=True)
class IndexExpression:
    """An indexed expression, with its source text and the type of its value.

    `declared` is set only for a composite value whose keys are normalized, and tells which fields are.
    """

    text: str
    type: Type
    declared: DataType | None = None


@dataclass(frozen=True, slots=True)
class Index:
    """An index descriptor. The primary key is also an index, whose entries are the rows (`Table.primary_index`).

    - `id` is never reused within the table.
    - `columns` holds the positions of the indexed columns, and `suffix_columns` those of the other primary key columns.
      Position FIRST_EXPRESSION + n stands for `expressions[n]`.
    - `unique` forbids two rows with equal values in `columns`, unless one of those values is NULL.
    - `building` means that rows may lack entries, so the index is written but never read.
    - `constraint` means that the index was declared as a UNIQUE constraint.
    - `descending` holds the offsets in `columns` that were declared DESC. Entries are stored in ascending order anyway.
    - `predicate` is the source text of a partial index's condition.
    - `inputs` holds the positions of the columns that the expressions and the predicate use.
    - `included` holds the positions of the columns of INCLUDE, which `suffix_columns` lists after the primary key.
    - `nulls_not_distinct` makes a unique index treat NULL like any other value.
    - `method` is empty for an ordered index, and otherwise names the access method, such as `gin`. `operator_classes`
      holds those that its keys were declared with, if any was.
    - `term_classes` is set in a GIN index that has entries. It holds the operator class of each key, or an empty string
      for a key without terms. A release that would not write the entries refuses the table because of this field.
    - `deferral` is `immediate` or `deferred` for a deferrable UNIQUE constraint. Its index is not `unique`, because it
      can hold duplicates until the constraint is checked.
    - `normalized` holds the offsets in `columns` whose keys are made with `DataType.normalizer`. Such a column can be
      searched only for equal values, because its keys are in the order of neither dialect.
    - `bucket_count` is 0 unless the index is hash-sharded. A release that knows no buckets refuses the table.
    - `exclusion` is the access method of an exclusion constraint. All its operators are `=`, so it is enforced like a
      UNIQUE constraint.
    - `reversed_nulls` holds the offsets in `columns` that were declared ASC NULLS FIRST or DESC NULLS LAST. Only the
      catalog shows that.
    - `has_trigrams` repeats that `term_classes` has `gin_trgm_ops`, so that a release without it refuses the table.
    - `host_data` names the Unicode and time zone data that the entries were computed with, if that is known.
    - `has_long_decimals` makes a release that rounds to 38 digits refuse the table. It would write other entries.
    - `has_formulas` means that the entries come from arithmetic that is rounded once. Without it, each operator rounds
      its result. A release that knows no formulas refuses the table.
    """

    id: int
    name: str
    columns: tuple[int, ...]
    suffix_columns: tuple[int, ...]
    unique: bool
    building: bool = False
    constraint: bool = False
    descending: tuple[int, ...] = ()
    expressions: tuple[IndexExpression, ...] = ()
    predicate: str = ""
    inputs: tuple[int, ...] = ()
    included: tuple[int, ...] = ()
    comment: str = ""
    nulls_not_distinct: bool = False
    method: str = ""
    operator_classes: tuple[str, ...] = ()
    deferral: str = ""
    normalized: tuple[int, ...] = ()
    term_classes: tuple[str, ...] = ()
    bucket_count: int = 0
    exclusion: str = ""
    reversed_nulls: tuple[int, ...] = ()
    has_trigrams: bool = False
    host_data: tuple[str, ...] = ()
    has_long_decimals: bool = False
    has_formulas: bool = False

    @property
    def is_key(self) -> bool:
        """Whether a foreign key or the column list of ON CONFLICT can refer to the index."""
        return self.unique and not self.exclusion

    @property
    def constraint_kind(self) -> str:
        """The letter of its constraint in `pg_constraint`, if it has one."""
        return "p" if self.is_primary else "x" if self.exclusion else "u" if self.constraint else ""

    @property
    def name_suffix(self) -> str:
        """The last word of a generated name."""
        return "excl" if self.exclusion else "key" if self.constraint else "idx"

    def with_terms(self, classes: tuple[str, ...]) -> "Index":
        """Return the index with these `term_classes`, or with none if all are empty."""
        return replace(self, term_classes=classes if any(classes) else (), has_trigrams="gin_trgm_ops" in classes)

    def has_nulls_first(self, offset: int) -> bool:
        """Return whether the key at an offset in `columns` was declared to sort NULL first."""
        return (offset in self.descending) != (offset in self.reversed_nulls)

    @property
    def is_inert(self) -> bool:
        """Whether the index exists only in the catalog, and is neither written nor read."""
        return bool(self.method) and not self.term_classes

    @property
    def declared_unique(self) -> bool:
        """Whether committed rows have no duplicates."""
        return self.unique or bool(self.deferral)

    @property
    def deferrable(self) -> bool:
        """Whether the index belongs to a deferrable constraint."""
        return bool(self.deferral)

    @property
    def initially_deferred(self) -> bool:
        """Whether that constraint is checked at the commit by default."""
        return self.deferral == "deferred"

    @property
    def entry_columns(self) -> tuple[int, ...]:
        """The positions of the columns that order the entries. They include the whole primary key."""
        return self.columns + self.suffix_columns

    @property
    def key_columns(self) -> tuple[int, ...]:
        """The positions of the columns that are part of every entry's key, in key order."""
        return self.columns if self.unique else self.entry_columns

    @property
    def source_columns(self) -> tuple[int, ...]:
        """The positions of the table's columns that determine a row's entry."""
        return tuple(dict.fromkeys(each for each in self.entry_columns + self.inputs if each < FIRST_EXPRESSION))

    @property
    def is_primary(self) -> bool:
        """Whether this index is the primary key."""
        return self.id == PRIMARY_INDEX_ID

    @property
    def is_plain(self) -> bool:
        """Whether the index has an entry for every row, and indexes only columns."""
        return not (self.expressions or self.predicate or self.method)

    def is_unique_prefix(self, count: int) -> bool:
        """Return whether values for the first `count` columns identify at most one row."""
        return self.unique and count == len(self.columns)


@dataclass(frozen=True, slots=True)
class Check:
    """A CHECK constraint. `text` is the source text of its condition, in parentheses.

    `validated` is false after ADD CONSTRAINT ... NOT VALID, when older rows may violate the constraint.
    """

    name: str
    text: str
    validated: bool = True
    comment: str = ""


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A foreign key. `column_ids` holds the ids of the referencing columns.

    The `parent` table and its columns are given by name, because SQLite's scripts reference tables that they create
    later. ALTER TABLE ... RENAME updates these names. Empty `parent_columns` means the parent's primary key.

    An action is `no action`, `restrict`, `cascade`, `set null` or `set default`.
    """

    name: str
    column_ids: tuple[int, ...]
    parent: str
    parent_columns: tuple[str, ...] = ()
    on_delete: str = "no action"
    on_update: str = "no action"
    match_full: bool = False
    deferrable: bool = False
    initially_deferred: bool = False
    validated: bool = True
    comment: str = ""


def constraint_timing(key: ForeignKey | Index) -> str:
    """Return the SQL clauses that make a constraint deferrable, each after a space."""
    return " DEFERRABLE" * key.deferrable + " INITIALLY DEFERRED" * key.initially_deferred


@dataclass(frozen=True, slots=True)
class PastLayout:
    """The ids and types of the columns that a table had before one was added or dropped."""

    column_ids: tuple[int, ...]
    types: tuple[Type, ...]


@dataclass(frozen=True)
class Table:
    """A table descriptor.

    - `id` identifies the table for its whole life. `storage_id` starts the keys of its rows and index entries. It
      equals `id` until TRUNCATE or a rewrite replaces the storage.
    - `primary_key` holds the positions of the key columns, in key order. `indexes` holds the secondary indexes.
    - `past_layouts[n]` describes the rows of layout version n. New rows have version `len(past_layouts)`.
    - `primary_key_name` is empty if the constraint has its default name.
    - `short_names` means that generated names follow PostgreSQL's rule, whose parser cuts a name after 63 bytes.
    - With `triggers_disabled`, a write to the table neither checks foreign keys nor runs their actions.
    - `triggers` is ordered by name, as they fire.
    - `normalized_key` and `bucket_count` are `Index.normalized` and `Index.bucket_count` for the primary key.
    - `row_security` hides all rows from users other than the owner (rule AC8).
    """

    id: int
    name: str
    columns: tuple[Column, ...]
    primary_key: tuple[int, ...]
    indexes: tuple[Index, ...] = ()
    next_index_id: int = PRIMARY_INDEX_ID + 1
    checks: tuple[Check, ...] = ()
    storage_id: int = 0
    next_column_id: int = 1
    past_layouts: tuple[PastLayout, ...] = ()
    primary_key_name: str = ""
    primary_key_comment: str = ""
    foreign_keys: tuple[ForeignKey, ...] = ()
    comment: str = ""
    short_names: bool = False
    triggers_disabled: bool = False
    triggers: tuple[Trigger, ...] = ()
    normalized_key: tuple[int, ...] = ()
    bucket_count: int = 0
    row_security: bool = False

    def __post_init__(self) -> None:
        """Give the table its first storage id, and ids to the columns that have none."""
        object.__setattr__(self, "storage_id", self.storage_id or self.id)
        if not all(each.id for each in self.columns):
            ids = iter(range(self.next_column_id, self.next_column_id + len(self.columns) + 1))
            columns = tuple([each if each.id else replace(each, id=next(ids)) for each in self.columns])
            object.__setattr__(self, "columns", columns)
            object.__setattr__(self, "next_column_id", next(ids))

    @property
    def layout(self) -> RowLayout:
        """The storage layout of the table's rows."""
        types = tuple(each.type for each in self.columns)
        missing = tuple(each.missing for each in self.columns)
        older = []
        for past in self.past_layouts:
            positions = {column_id: position for position, column_id in enumerate(past.column_ids)}
            older.append(OlderRows(past.types, tuple(positions.get(each.id, -1) for each in self.columns), missing))
        return row_layout(types, tuple(older), padded_positions(self.columns), wide_columns(self.columns))

    @cached_property
    def prefix(self) -> bytes:
        """The key prefix of the table's rows."""
        return index_prefix(self.storage_id, PRIMARY_INDEX_ID)

    @cached_property
    def counter_key(self) -> bytes:
        """The key of the counter for the table's generated keys."""
        return row_counter_key(self.storage_id)

    @cached_property
    def unique_prefixes(self) -> tuple[bytes, ...]:
        """The key prefixes of `unique_indexes`."""
        return tuple(map(self.index_prefix, self.unique_indexes))

    def index_prefix(self, index: Index) -> bytes:
        """Return the key prefix of an index's entries."""
        return index_prefix(self.storage_id, index.id)

    def buckets(self, index: Index) -> Buckets | None:
        """Return the buckets of an index, or None if it is not hash-sharded."""
        return Buckets(self.index_prefix(index), index.bucket_count) if index.bucket_count else None

    @cached_property
    def row_buckets(self) -> Buckets | None:
        """The `buckets` of the primary key."""
        return self.buckets(self.primary_index)

    def row_key(self, values: Items[Value]) -> bytes:
        """Return the stored key of the row with these values of the primary key."""
        key = self.key_prefix(self.primary_index, values) if self.normalized_key else self.prefix + encode_tuple(values)
        return key if self.row_buckets is None else self.row_buckets.stored_key(key)

    def row_key_encoder(self, positions: Items[int]) -> KeyEncoder:
        """Return a function from rows to the `row_key` of their values at `positions`."""
        encode = self.key_encoder(self.primary_index, positions)
        buckets = self.row_buckets
        return encode if buckets is None else lambda rows: list(map(buckets.stored_key, encode(rows)))

    def key_encoder(self, index: Index, positions: Items[int]) -> KeyEncoder:
        """Return a function from rows to the `key_prefix` of their values at `positions`."""
        if index.normalized:
            return lambda rows: [self.key_prefix(index, [row[each] for each in positions]) for row in rows]
        return partial(encode_keys, self.index_prefix(index), tuple(positions))

    @cached_property
    def row_keys(self) -> KeyEncoder:
        """The function that returns the keys of rows which start with the values of the primary key."""
        return self.row_key_encoder(range(len(self.primary_key)))

    def key_prefix(self, index: Index, values: Items[Value]) -> bytes:
        """Return the prefix of the full logical keys of the entries or rows whose first columns have these values."""
        return self.index_prefix(index) + encode_tuple(self.key_values(index, values))

    def key_values(self, index: Index, values: Items[Value]) -> Items[Value]:
        """Return values for the first columns of an index in the form that its keys hold."""
        return map_fields(self.normalizers(index), values) if index.normalized else values

    def normalizers(self, index: Index) -> list[Converter | None]:
        """Return the function, or None, that each of `index.entry_columns` passes through on its way into a key."""
        return [
            data_type(self.key_column(index, position)).normalizer() if offset in index.normalized else None
            for offset, position in enumerate(index.entry_columns)
        ]

    @property
    def row_type(self) -> Composite:
        """The composite type of its rows, which has the visible columns."""
        return record_type(((each.name, each.full_type) for each in self.visible_columns), self.id, self.name)

    @cached_property
    def visible_columns(self) -> tuple[Column, ...]:
        """The columns that are not hidden. They have the same positions as in `columns`."""
        return tuple(each for each in self.columns if not each.hidden)

    @property
    def writable_columns(self) -> tuple[Column, ...]:
        """The columns to which a statement can give a value: those that are neither hidden nor computed."""
        return tuple(each for each in self.columns if not (each.hidden or each.generated))

    @cached_property
    def has_hidden_key(self) -> bool:
        """Whether the table was declared without a primary key."""
        return self.columns[self.primary_key[0]].hidden

    @property
    def generated_key(self) -> int | None:
        """The position of the key that is generated if it is omitted or NULL, as SQLite's row id is, or None."""
        column = self.columns[self.primary_key[0]]
        if len(self.primary_key) > 1 or column.type is not Type.INTEGER or column.manual_key:
            return None
        return self.primary_key[0] if column.autoincrement or not column.has_default else None

    @property
    def primary_key_constraint(self) -> str:
        """The name of the primary key constraint, which is empty if the key is hidden."""
        return "" if self.has_hidden_key else self.primary_key_name or self.constraint_name((), "pkey", 0)

    @property
    def constraint_names(self) -> list[str]:
        """The names that a new constraint of the table cannot have."""
        constraints: tuple[Index | Check | ForeignKey, ...] = (*self.indexes, *self.checks, *self.foreign_keys)
        return [self.primary_key_constraint, *(each.name for each in constraints)]

    @cached_property
    def primary_index(self) -> Index:
        """The primary key as an index."""
        return Index(
            PRIMARY_INDEX_ID,
            "",
            self.primary_key,
            (),
            unique=True,
            normalized=self.normalized_key,
            bucket_count=self.bucket_count,
        )

    @property
    def unique_indexes(self) -> tuple[Index, ...]:
        """The primary index and all unique secondary indexes."""
        return (self.primary_index, *(each for each in self.indexes if each.unique))

    @property
    def readable_indexes(self) -> tuple[Index, ...]:
        """The primary index and all plain secondary indexes that are fully built."""
        return (self.primary_index, *(each for each in self.indexes if not each.building and each.is_plain))

    def has_row_trigger(self, event: str, only_before: bool = False) -> bool:
        """Return whether the table has a trigger for each row of INSERT, UPDATE or DELETE."""
        return any(
            each.for_each_row and event in each.events and each.is_before >= only_before for each in self.triggers
        )

    def stored_columns(self, index: Index) -> tuple[int, ...]:
        """Return the positions of the columns that an entry of `index` stores in its value, in order."""
        return tuple(range(len(self.columns))) if index.is_primary else index.entry_columns

    def key_column(self, index: Index, position: int) -> Column:
        """Return the column at one of `index.entry_columns`. An expression is a column that is named by its text."""
        if position < FIRST_EXPRESSION:
            return self.columns[position]
        expression = index.expressions[position - FIRST_EXPRESSION]
        return Column(expression.text, expression.type, False, declared=expression.declared)

    def key_names(self, index: Index) -> str:
        """Return the indexed columns and expressions, separated by commas."""
        return ", ".join(self.key_column(index, each).name for each in index.columns)

    def positions_of(self, column_ids: Items[int]) -> tuple[int, ...]:
        """Return the positions of the columns with these ids."""
        ids = [each.id for each in self.columns]
        return tuple(map(ids.index, column_ids))

    def column_names(self, positions: Items[int]) -> str:
        """Return the names of the columns at `positions`, separated by commas."""
        return ", ".join(self.columns[position].name for position in positions)

    def constraint_name(self, positions: Items[int], kind: str, count: int) -> str:
        """Generate a name for an unnamed constraint. `count` is the number of earlier candidates that were taken."""
        name, suffix = bare_name(self.name), f"_{kind}{count or ''}"
        parts = (self.columns[each].name if each < FIRST_EXPRESSION else "expr" for each in positions)
        if self.short_names:
            return _short_name(name, "_".join(parts), suffix)
        return "_".join((name, *parts)).encode()[: NAME_BYTES_MAX - len(suffix)].decode(errors="ignore") + suffix


def _short_name(table: str, columns: str, suffix: str) -> str:
    """Join the parts of a name. If it would be too long, the longer of the first two loses its end first."""
    first, second = table.encode(), columns.encode()
    room = POSTGRES_NAME_BYTES_MAX - len(suffix) - bool(second)
    second = second[: max(room // 2, room - len(first))]
    return "_".join(each.decode(errors="ignore") for each in (first[: room - len(second)], second) if each) + suffix


class Reference(NamedTuple):
    """A foreign key together with the table that declares it."""

    child: Table
    key: ForeignKey


@dataclass(frozen=True, slots=True)
class View:
    """A view descriptor. `text` is the source text of its query, and `columns` describes the query's result.

    `dependencies` holds the names of the tables and views that the text names.
    """

    id: int
    name: str
    text: str
    columns: tuple[Column, ...]
    dependencies: tuple[str, ...] = ()
    comment: str = ""


@dataclass(frozen=True, slots=True)
class Namespace:
    """The descriptor of a schema."""

    id: int
    name: str
    comment: str = ""


@dataclass(frozen=True, slots=True)
class Sequence:
    """A sequence descriptor. Its counter is a separate key, so that drawing a value does not change the catalog.

    `owner_id` is the id of the table with the column that owns the sequence, or 0. `counter_id` identifies the
    counter, which begins at `restart` if that is set, and otherwise at `start`.
    """

    id: int
    name: str
    start: int = 1
    increment: int = 1
    minimum: int = 1
    maximum: int = 2**63 - 1
    cycle: bool = False
    cache: int = 1
    declared: DataType | None = None
    owner_id: int = 0
    comment: str = ""
    counter_id: int = 0
    restart: int | None = None
