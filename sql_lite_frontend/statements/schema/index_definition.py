"""The descriptor of a new index."""

from datetime import tzinfo

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import ENUM_ORDER
from argosy.sql.base.datatypes.builtin.inet import INET_ORDER
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import INDEX_COLUMNS_MAX, INDEXES_MAX
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Expression, Operation, walk
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import CreateIndex
from argosy.sql.planner.binding.coercion import to_client_type
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.expressions import row_binder
from argosy.sql.planner.stored.moments import for_all_sessions
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.source_text import column_names, without_qualifiers
from argosy.sql.statements.table import column_positions
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, Index, IndexExpression, Table
from argosy.sql.storage.key_encoding import index_key


def describe_index(table: Table, statement: CreateIndex, zone: tzinfo) -> Index:
    """Return the index that a statement defines, with the name as written. Raises 42703, 42701 and others."""
    if len(statement.keys) > INDEX_COLUMNS_MAX:
        raise SqlError("54000", f"an index can have at most {INDEX_COLUMNS_MAX} columns", statement.location)
    names, label = [each.name for each in table.visible_columns], statement.name or "the index"
    plain = iter(
        column_positions(names, [each.value for each in statement.keys if isinstance(each.value, ast.Column)], label)
    )
    binder = row_binder(table_fields(table, table.name))
    columns: list[int] = []
    expressions: list[IndexExpression] = []
    for value in (each.value for each in statement.keys):
        if isinstance(value, ast.Column):
            columns.append(next(plain))
            continue
        bound = binder.bind(value.node)
        _refuse_text_order(bound, statement, value.location)
        kind = to_client_type(bound).type
        # SQLite would take a string for the name of a column.
        is_quoted_name = (
            kind is Type.TEXT and statement.table.dialect is Dialect.ARGOSY and type(value.node) is ast.Constant
        )
        if kind is Type.NULL or is_quoted_name:
            raise SqlError("42P17", "an indexed expression must use a column of the table", value.location)
        columns.append(FIRST_EXPRESSION + len(expressions))
        expressions.append(IndexExpression(for_all_sessions(without_qualifiers(value.text), bound, zone), kind))
    predicate = ""
    if statement.predicate is not None:
        bound = binder.bind_condition(statement.predicate.node)
        _refuse_text_order(bound, statement, statement.predicate.location)
        predicate = for_all_sessions(without_qualifiers(statement.predicate.text), bound, zone)
    used = column_names(predicate).union(*(column_names(each.text) for each in expressions))
    included = column_positions(names, statement.included, label)
    return Index(
        table.next_index_id,
        statement.name,
        tuple(columns),
        suffix_columns(table.primary_key, tuple(columns), included),
        statement.unique,
        descending=tuple(offset for offset, each in enumerate(statement.keys) if each.descending),
        reversed_nulls=tuple(offset for offset, each in enumerate(statement.keys) if each.reverses_nulls),
        expressions=tuple(expressions),
        predicate=predicate,
        inputs=tuple(position for position, name in enumerate(names) if name in used),
        included=included,
        nulls_not_distinct=statement.nulls_not_distinct,
        method=statement.method,
        operator_classes=statement.operator_classes,
        bucket_count=statement.bucket_count,
    )


def _refuse_text_order(bound: Expression, statement: CreateIndex, location: int) -> None:
    """Raise 0A000 for an order that `index_binder` lacks, because the indexes of earlier releases compare text."""
    is_ordered = any(isinstance(each, Operation) and each.name in (ENUM_ORDER, INET_ORDER) for each in walk(bound))
    if is_ordered and statement.table.dialect is Dialect.ARGOSY:
        message = "an index in Argosy's dialect cannot depend on the order of enum or inet values"
        raise SqlError("0A000", message, location, "list the values with IN, or use PostgreSQL's dialect")


def suffix_columns(key: tuple[int, ...], columns: tuple[int, ...], included: tuple[int, ...]) -> tuple[int, ...]:
    """Return the columns that an entry holds after the indexed ones, given the table's primary key."""
    return tuple(each for each in dict.fromkeys(key + included) if each not in columns)


def choose_index_name(context: SchemaContext, table: Table, index: Index, location: int) -> Coro[str]:
    """Return the name for a new index of the table. Raises 42P07 or 54000."""
    if len(table.indexes) == INDEXES_MAX:
        raise SqlError("54000", f"a table can have at most {INDEXES_MAX} indexes", location)
    name, count = index.name, 0
    while not name or (yield from context.transaction.get(index_key(sibling_name(table.name, name)))) is not None:
        if index.name:
            hint = "choose another name, or use CREATE INDEX IF NOT EXISTS"
            raise SqlError("42P07", f"index {name} already exists", location, hint)
        name = table.constraint_name(index.columns, index.name_suffix, count)
        count += 1
    return name
