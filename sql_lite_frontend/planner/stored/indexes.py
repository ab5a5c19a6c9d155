"""The values of index entries, which partial and expression indexes compute from their stored text.

The text never qualifies a column, so it can be bound to the fields of a table under any alias.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import replace
from functools import partial

from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.expression.compiler import compile_filter, compile_projection
from argosy.sql.expression.formulas import has_formula
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, split_conjuncts
from argosy.sql.parser import ast
from argosy.sql.planner.binding.coercion import to_client_type
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.expressions import allows_formula, index_binder, parse_stored_expression
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, Index, Table
from argosy.sql.storage.index_entries import tuple_getter
from argosy.sql.storage.padding import lengths_of, padded_positions, without_lengths
lazy from argosy.sql.storage.terms import value_terms


def bind_index_expressions(index: Index, fields: Sequence[Field]) -> tuple[Expression, ...]:
    """Return the expressions of an index over the fields of its table."""
    binder = index_binder(fields, index.has_formulas)
    return tuple(to_client_type(binder.bind(parse_stored_expression(each.text))) for each in index.expressions)


def bind_index_predicate(index: Index, fields: Sequence[Field]) -> Expression | None:
    """Return the condition of a partial index over the fields of its table, or None for any other index."""
    if not index.predicate:
        return None
    return index_binder(fields, index.has_formulas).bind_condition(parse_stored_expression(index.predicate))


def lacks_formulas(table: Table, index: Index) -> bool:
    """Return whether an index rounds after each operator where a query has a formula, and so cannot serve it."""
    texts = index.predicate, *(each.text for each in index.expressions)
    if index.has_formulas or not any(map(allows_formula, texts)):
        return False
    fields, exact = table_fields(table), replace(index, has_formulas=True)
    return has_formula(*bind_index_expressions(exact, fields), *split_conjuncts(bind_index_predicate(exact, fields)))


def key_expressions(index: Index, fields: Sequence[Field]) -> tuple[Expression, ...]:
    """Return the field or expression of each of `index.entry_columns`."""
    computed = bind_index_expressions(index, fields)
    return tuple(
        fields[each] if each < FIRST_EXPRESSION else computed[each - FIRST_EXPRESSION] for each in index.entry_columns
    )


def inferred_indexes(table: Table, target: Sequence[ast.Expression], where: ast.Expression | None) -> tuple[Index, ...]:
    """Return the unique indexes on exactly the columns and expressions of a conflict target.

    A partial index qualifies only if `where` includes all terms of its predicate.
    """
    fields = table_fields(table, table.name)
    binder = index_binder(fields, has_formulas=False)  # A target names an index, whichever arithmetic that has.
    wanted = set(_outlines(to_client_type(binder.bind(each)) for each in target))
    terms = set(_outlines(split_conjuncts(None if where is None else binder.bind_condition(where))))
    return tuple(
        each
        for each in table.unique_indexes
        for plain in [replace(each, has_formulas=False)]
        if each.is_key
        and not each.building
        and set(_outlines(key_expressions(plain, fields)[: len(each.columns)])) == wanted
        and terms.issuperset(_outlines(split_conjuncts(bind_index_predicate(plain, fields))))
    )


def _outlines(expressions: Iterable[Expression]) -> tuple[Hashable, ...]:
    """Return keys that ignore variants and the forms of equal constants. A conflict target only names an index."""
    return tuple(map(_outline, expressions))


def _outline(expression: Expression) -> Hashable:
    if isinstance(expression, Operation):
        return expression.name, expression.type, _outlines(expression.arguments)
    return (expression.type, expression.value) if isinstance(expression, Constant) else expression


def compile_entries(table: Table, index: Index, positions: Sequence[int] | None = None) -> Callable[[Rows], Rows]:
    """Return a function from rows to the values of their entries.

    A partial index has no entry for some rows, and a GIN index has one for each term.

    The rows start with the columns at `positions`, which include `index.source_columns`. None means all columns.
    """
    positions = range(len(table.columns)) if positions is None else positions
    if index.is_inert:
        return lambda _: []
    entry_columns = _compile_entry_columns(table, index, positions)
    if padded_positions(table.columns[each] for each in index.inputs):
        entry_columns = partial(_entries_without_padding, index, entry_columns)
    return _compile_terms(table, index, entry_columns) if index.term_classes else entry_columns


def _entries_without_padding(index: Index, entry_columns: Callable[[Rows], Rows], rows: Rows) -> Rows:
    """Raise 0A000 for an entry that depends on the trailing spaces of a `bpchar` without a length."""
    padded = list(filter(lengths_of, rows))
    if entry_columns(padded) != entry_columns(list(map(without_lengths, padded))):
        message = f"an entry of index {index.name} cannot depend on the trailing spaces of a bpchar without a length"
        raise SqlError("0A000", message, hint="change the column's type to text or char(n), or remove the spaces")
    return entry_columns(rows)


def _compile_terms(table: Table, index: Index, entry_columns: Callable[[Rows], Rows]) -> Callable[[Rows], Rows]:
    keys = key_expressions(index, table_fields(table))
    normalizers = {
        offset: data_type(keys[offset]).normalizer() if keys[offset].type.element else None
        for offset, name in enumerate(index.term_classes)
        if name
    }
    row_keys = table.key_encoder(table.primary_index, [index.entry_columns.index(each) for each in table.primary_key])

    def entries(rows: Rows) -> Rows:
        indexed = entry_columns(rows)
        found = Rows()
        for row, row_key in zip(indexed, row_keys(indexed), strict=True):
            primary_key = row_key.removeprefix(table.prefix)
            for offset, normalize in normalizers.items():
                value = row[offset] if normalize is None or row[offset] is None else normalize(row[offset])
                found += [(term, primary_key) for term in value_terms(index, offset, value)]
        return found

    return entries


def _compile_entry_columns(table: Table, index: Index, positions: Sequence[int]) -> Callable[[Rows], Rows]:
    if index.is_plain:
        values = tuple_getter([positions.index(each) for each in index.entry_columns])
        return lambda rows: list(map(values, rows))
    fields = table_fields(table)
    inputs = [fields[each] for each in positions]
    project, predicate = compile_projection(key_expressions(index, fields), inputs), bind_index_predicate(index, fields)
    if predicate is None:
        return lambda rows: project(rows, ())
    select = compile_filter(predicate, inputs)
    return lambda rows: project(select(rows, ()), ())
