"""The stored statistics of a table. Their key lies in the table's storage, and is dropped and backed up with it."""

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from argosy.node.base.codec import encode, typed_decoder
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import STORAGE_TYPES, Type
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import statistics_key, table_key
from argosy.sql.storage.statistics.model import ColumnStatistics, TableStatistics
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.sql.storage.descriptor_encoding import decode_table
lazy from argosy.sql.storage.row_decoder import RowDecoder, compile_decoder, encode_constant
lazy from argosy.sql.storage.row_encoding import RowLayout, row_layout

TERMS = -1  # the `number` of the subject that stands for the terms of a GIN index


class Subject(NamedTuple):
    """A column or an indexed expression. A rollback frees ids, so the type and the text are part of its identity."""

    index_id: int  # 0 for a column
    number: int  # the id of the column, the number of the expression, or TERMS
    type_name: str
    text: str = ""

    @property
    def type(self) -> Type:
        """The storage type of its values."""
        return STORAGE_TYPES[self.type_name]


def subjects_of(table: Table) -> list[Subject]:
    """Return the columns of a table, followed by the indexed expressions and GIN indexes that have statistics."""
    subjects = [Subject(0, each.id, each.type.value) for each in table.columns]
    for index in table.indexes:
        if not (index.predicate or index.method):
            subjects += [Subject(index.id, at, each.type.value, each.text) for at, each in enumerate(index.expressions)]
        elif index.term_classes:
            subjects.append(Subject(index.id, TERMS, Type.BLOB.value, f"{table.key_names(index)} {index.predicate}"))
    return subjects


class StatisticsRecord:
    """The result of a sample that began at `sampled_ts`. A subject has None if the sample had no value for it."""

    def __init__(
        self, sampled_ts: int, rows: float, row_bytes: float, subjects: Mapping[Subject, ColumnStatistics | None]
    ) -> None:
        self.sampled_ts = sampled_ts
        self.subjects = subjects
        columns = {key.number: each for key, each in subjects.items() if each and not key.index_id}
        indexed = {key: each for key, each in subjects.items() if each and key.index_id}
        expressions = {(key.index_id, key.number): each for key, each in indexed.items() if key.number != TERMS}
        terms = {key.index_id: each for key, each in indexed.items() if key.number == TERMS}
        self.statistics = TableStatistics(rows, row_bytes, columns, expressions, terms)
        self._covered: Table | None = None

    def covers(self, table: Table) -> bool:
        """Return whether the sample has looked at all columns and expressions that a descriptor has."""
        if table is not self._covered and not all(each in self.subjects for each in subjects_of(table)):
            return False
        self._covered = table
        return True


class _StoredColumn(NamedTuple):
    null_share: float
    distinct: float
    width: float
    shares: list[float]
    values: list[bytes]  # the common values and then the bounds, each as a row of one column


_decode = typed_decoder(tuple[int, float, float, list[tuple[Subject, _StoredColumn | None]]])


def encode_record(record: StatisticsRecord) -> bytes:
    """Return the stored form of a record."""
    subjects = [(key, each and _encode_column(key.type, each)) for key, each in record.subjects.items()]
    return encode((record.sampled_ts, record.statistics.rows, record.statistics.row_bytes, subjects))


def _encode_column(kind: Type, column: ColumnStatistics) -> _StoredColumn:
    values = [encode_constant(kind, each) for each in (*column.common, *column.histogram)]
    return _StoredColumn(column.null_share, column.distinct, column.width, list(column.common.values()), values)


def decode_record(stored: bytes | None) -> StatisticsRecord | None:
    """Decode a record. Returns None if there is none, or if it has the form of another release."""
    try:
        sampled_ts, rows, row_bytes, subjects = _decode(stored or b"")
    except Malformed:
        return None
    decoded = {key: each and _decode_column(key.type, each) for key, each in subjects}
    return StatisticsRecord(sampled_ts, rows, row_bytes, decoded)


def _decode_column(kind: Type, stored: _StoredColumn) -> ColumnStatistics:
    values = [value for (value,) in decode_rows(row_layout((kind,)), stored.values)]
    common = dict(zip(values, stored.shares, strict=False))
    histogram = tuple(values[len(stored.shares) :])
    return ColumnStatistics(stored.null_share, stored.distinct, stored.width, common, histogram)


def decode_rows(layout: RowLayout, values: Sequence[bytes]) -> Rows:
    """Decode all columns of stored rows."""
    return _decoder(layout)([(b"", each) for each in values], ()) if values else []


@lru_cache(512)
def _decoder(layout: RowLayout) -> RowDecoder:
    return compile_decoder(layout, [Field("", kind, True, position=at) for at, kind in enumerate(layout.types)], None)


def put_record(table: Table, record: StatisticsRecord, transaction: KvTransaction) -> Coro[None]:
    """Write a record, unless the table's storage has been dropped, where the key would stay forever."""
    descriptor = yield from transaction.get(table_key(table.name))
    if descriptor is not None and decode_table(descriptor).storage_id == table.storage_id:
        transaction.put(statistics_key(table.storage_id), encode_record(record))


def read_statistics(tables: Sequence[Table], transaction: SqlTransaction) -> Coro[Iterator[TableStatistics | None]]:
    """Read the newest stored statistics of each table, without adding to the read set. They are decoded on demand."""
    keys = [statistics_key(each.storage_id) for each in tables]
    stored = dict(zip(keys, (yield from transaction.database.get_many(keys)), strict=True))
    for key in filter(transaction.is_unpublished, keys):
        stored[key] = yield from transaction.get(key)
    return (_applicable(decode_record(stored[key]), table) for key, table in zip(keys, tables, strict=True))


def _applicable(record: StatisticsRecord | None, table: Table) -> TableStatistics | None:
    """Return the statistics of those subjects of a record that a descriptor has."""
    if record is None:
        return None
    subjects = {each: record.subjects.get(each) for each in subjects_of(table)}
    return StatisticsRecord(record.sampled_ts, record.statistics.rows, record.statistics.row_bytes, subjects).statistics
