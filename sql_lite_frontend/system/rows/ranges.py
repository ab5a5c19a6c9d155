"""The view of the ranges of each table and index."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator

from argosy.node.base.spans import after_prefix
from argosy.ranges.base.descriptor import format_replicas
from argosy.sql.base.pausing import paced
from argosy.sql.storage.databases import DEFAULT_NAMES
from argosy.sql.storage.key_notation import SqlNotation
from argosy.sql.storage.key_owners import owners_of
from argosy.sql.system.context import SystemContext
from argosy.sql.system.rows.registry import Lifetime, Row, RowSource
from argosy.txn.access.privileges import USAGE


def _ranges(context: SystemContext) -> Iterator[Row]:
    """Yield a row for each range of each index. A bound outside the index is NULL, because it is another's data."""
    ranges, has_figures = context.ranges()
    starts = [each.descriptor.start for each in ranges]
    ends = [each.descriptor.end for each in ranges]
    database = context.backend.database if context.backend.database_id else DEFAULT_NAMES[0]
    access = context.roles.access
    for table in paced(list(filter(context.may_read, context.objects.tables))):
        schema = access.schema(context.roles.of_relation(table).schema_id)
        if context.is_foreign_temporary(table.schema) or not access.allows(schema, USAGE):
            continue
        for owner in owners_of(database, table.source):
            notation = SqlNotation([owner])
            first, last = owner.prefix, after_prefix(owner.prefix)
            for status in paced(ranges[bisect_right(ends, first) : bisect_left(starts, last)]):
                descriptor = status.descriptor
                yield dict(
                    relid=table.oid, schemaname=table.schema, tablename=table.name, indexname=owner.source.name or None,
                    range_id=descriptor.group_id, replicas=format_replicas(descriptor), leader=status.leader or None,
                    start_name=notation.format(descriptor.start) if descriptor.start >= first else None,
                    end_name=notation.format(descriptor.end) if descriptor.end < last else None,
                    bytes=status.size if has_figures else None, load=status.load if has_figures else None,
                )  # fmt: skip


ROW_SOURCES = (RowSource("pg_argosy_ranges", _ranges, Lifetime.STATEMENT),)
