"""The statistics of a table's columns and indexed expressions, computed from a sample."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import JSON_TYPES, Type
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.expression.compiler import compile_projection
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.indexes import bind_index_expressions, compile_entries
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.statistics.distributions import describe, describe_terms
from argosy.sql.storage.statistics.model import ColumnStatistics
from argosy.sql.storage.statistics.records import TERMS, StatisticsRecord, Subject, decode_rows, subjects_of
from argosy.txn.client.sampling import Sample

POINTS_PER_COLUMN = 100  # common values, and buckets of a histogram
POINTS_PER_TABLE = 2_000
TERM_SAMPLE_BYTES = 512 << 10  # Terms come from only so much of a sample, because a row can have very many.


def summarize(table: Table, sample: Sample, sampled_ts: int, workspace: Workspace) -> Coro[StatisticsRecord]:
    """Compute the statistics of a table, with pauses for other statements."""
    layout = table.layout
    # A sample has no snapshot, so it can hold rows that were written for a later descriptor.
    sample.values = [each for each in sample.values if each.value[0] <= layout.no_nulls_header[0]]
    rows = decode_rows(layout, [each.value for each in sample.values])
    subjects: dict[Subject, ColumnStatistics | None] = dict.fromkeys(subjects_of(table))
    points = max(1, min(POINTS_PER_COLUMN, POINTS_PER_TABLE // len(subjects)))
    for position, subject in enumerate(subjects if rows else ()):
        if subject.number == TERMS:
            subjects[subject] = yield from _summarize_terms(table, subject, sample, rows, workspace)
            continue
        if subject.index_id:
            values = _evaluate(table, subject, rows)
        else:
            values = [row[position] for row in rows]
        if values:
            subjects[subject] = describe(values, sample, points, _is_ordered(subject.type))
        yield from workspace.pace(len(rows))
    return StatisticsRecord(sampled_ts, float(round(sample.rows)), sample.size / max(sample.rows, 1), subjects)


def _is_ordered(kind: Type) -> bool:
    return not (kind in JSON_TYPES or kind is RECORD or kind.element)


def _evaluate(table: Table, subject: Subject, rows: Rows) -> list[Value]:
    """Return the values of an indexed expression, or none if it fails, as it can while its index is being built."""
    index = next(each for each in table.indexes if each.id == subject.index_id)
    fields = table_fields(table)
    try:
        project = compile_projection([bind_index_expressions(index, fields)[subject.number]], fields)
        return [value for (value,) in project(rows, ())]
    except SqlError:
        return []


def _summarize_terms(
    table: Table, subject: Subject, sample: Sample, rows: Rows, workspace: Workspace
) -> Coro[ColumnStatistics | None]:
    """Return the statistics of a GIN index, or None if one of its expressions fails."""
    index = next(each for each in table.indexes if each.id == subject.index_id)
    step = 1 + sum(len(each.value) for each in sample.values) // TERM_SAMPLE_BYTES
    terms: list[list[bytes]] = []
    try:
        entries_of = compile_entries(table, index)
        for row in rows[::step]:
            terms.append([term for term, _ in entries_of([row])])
            yield from workspace.pace(len(terms[-1]))
    except SqlError:
        return None
    return describe_terms(terms, replace(sample, values=sample.values[::step]), POINTS_PER_COLUMN)
