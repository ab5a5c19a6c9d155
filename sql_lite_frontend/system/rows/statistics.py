"""pg_stats and pg_class.reltuples. Each statement reads them again, with the rights of its user."""

from collections.abc import Collection, Iterator

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.pg_types import text_encoder
from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.floats import to_single
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, Column
from argosy.sql.storage.statistics.model import ColumnStatistics
from argosy.sql.system.context import SystemContext
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.objects import Relation
from argosy.sql.system.printing.definitions import index_attributes
from argosy.sql.system.rows.registry import KeyedSource, Lifetime, Row
from argosy.sql.system.rows.relations import classes

GROWING_SHARE = 0.1  # n_distinct shows more values than this share of the rows as a negative fraction.


def _counted_classes(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    counts: dict[int, float] = {}
    for table in group.tables:
        if statistics := context.statistics(table):
            complete = [each.oid for each in table.indexes if not each.source.predicate]
            counts |= dict.fromkeys((table.oid, *complete), to_single(statistics.rows))
    for row in classes(context, group):
        yield {**row, "reltuples": counts.get(row["oid"], -1.0)}


def _distributions(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for table in group.tables:
        if context.is_foreign_temporary(table.schema) or not (statistics := context.statistics(table)):
            continue
        for column in table.source.visible_columns:
            if found := statistics.columns.get(column.id):
                yield _distribution(table, column, found, statistics.rows)
        for index in table.indexes:
            for attribute, position in zip(index_attributes(index), index.source.columns, strict=False):
                if found := statistics.expressions.get((index.source.id, position - FIRST_EXPRESSION)):
                    yield _distribution(index, attribute.column, found, statistics.rows)


def _distribution(relation: Relation, column: Column, found: ColumnStatistics, rows: float) -> Row:
    def texts(values: Collection[Value]) -> Array | None:
        # The declared type of an expression is not stored, and a composite value has no text without it.
        is_printable = column.declared or column.type.array is not RECORD.array
        if not (values and is_printable):
            return None
        if column.type is Type.ANY:
            return Array(to_text(member) for _, member in values)
        return Array(map(text_encoder(column), values))

    distinct = float(round(found.distinct)) if found.null_share < 1 else 0.0
    return dict(
        schemaname=relation.schema,
        tablename=relation.name,
        attname=column.name,
        inherited=False,
        null_frac=to_single(found.null_share),
        avg_width=round(found.width),
        n_distinct=to_single(-distinct / rows if distinct > GROWING_SHARE * rows else distinct),
        most_common_vals=texts(found.common),
        most_common_freqs=Array(map(to_single, found.common.values())) if found.common else None,
        histogram_bounds=texts(found.histogram),
    )


COUNTED_CLASSES = KeyedSource("pg_class", _counted_classes, Lifetime.STATEMENT)  # for a scan that uses reltuples
ROW_SOURCES = (KeyedSource("pg_stats", _distributions, Lifetime.STATEMENT),)
