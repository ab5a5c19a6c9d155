"""CREATE VIEW, and keeping the meaning of views when the tables and views that they read change.

A view is stored as text, which is bound again by each statement. As in PostgreSQL, it must keep meaning what it meant:
its `*` gains no columns, and its names follow a rename. So each view that reads a table is planned before and after a
change to that table. If the two plans differ, the view's text is repaired.
"""

from collections.abc import Mapping, Sequence
from dataclasses import fields, is_dataclass, replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.fractions import precision_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.builder import load_tables
from argosy.sql.executor.system.origins import numeric_precisions
from argosy.sql.expression.nodes import Constant, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import to_client_type
from argosy.sql.planner.context import PlanContext, QueryPlan
from argosy.sql.planner.routines.calls import load_binder
from argosy.sql.planner.select import plan_query
from argosy.sql.planner.stored.enums import resolve_types
from argosy.sql.planner.stored.views import expand_views, load_views, parse_view_query
from argosy.sql.statements.schema.clock_words import with_clock_words, with_fixed_clock
from argosy.sql.statements.schema.context import SchemaContext, dependency_error
from argosy.sql.statements.schema.literal_names import delete_view, follow_in_literals
from argosy.sql.statements.schema.source_text import rename_at, replace_table
from argosy.sql.storage.catalog import Column, Table, View
from argosy.sql.storage.catalog_searches import views_reading
from argosy.sql.storage.catalog_writes import Rng, allocate_id, put_view
from argosy.txn.client.transaction import KvTransaction

Meaning = list[object]  # a plan without its names, in which each column of a table is identified by its id
Meanings = list[tuple[View, Meaning]]


def create_view(context: SchemaContext, statement: changes.CreateView) -> Coro[None]:
    """Execute CREATE VIEW. Raises 42P07, 42P16, 42P17 and the errors of its query."""
    name, location, transaction = statement.view.name, statement.view.location, context.transaction
    old = yield from context.schema.view(transaction, name)
    if old is None or not statement.replace:
        if statement.if_not_exists and (yield from context.schema.kind_of(transaction, name)):
            return
        yield from context.require_unused(name, location)
    if name in (yield from load_views(statement.query, context.schema, transaction)):
        raise SqlError("42P17", f"view {name} cannot read itself", location)
    query, _ = yield from bind_query(context, statement.query)
    if marked := with_clock_words(parse_view_query(statement.text)):
        yield from bind_query(context, marked)
        statement = replace(statement, text=with_fixed_clock(statement.text, marked, context.state.environment()))
    columns = result_columns(context, query, statement.query, statement.columns, location)
    view = View(old.id if old else (yield from allocate_id(transaction)), name, "", columns)
    if old is None:
        _put(context, view, statement.text)
        return
    keeps_types = not (_is_placeholder(statement.query) or _is_placeholder(parse_view_query(old.text)))
    kept = [(each.name, keeps_types and each.type) for each in columns[: len(old.columns)]]
    if kept != [(each.name, keeps_types and each.type) for each in old.columns]:
        message = f"the new query of view {name} must start with the columns of the old one, with the same types"
        raise SqlError("42P16", message, location, "drop the view and create it again")
    _put(context, replace(view, comment=old.comment), statement.text)
    if len(columns) > len(old.columns):
        yield from pin_dependents(context, name, {each.name: each.name for each in old.columns})
    if not keeps_types:
        yield from require_valid_views(context, name, f"replace view {name}", cascade=False)


def _is_placeholder(query: ast.Query) -> bool:
    """Return whether a query selects only NULLs, like the one that pg_dump replaces once the primary keys exist.

    Its types are those that PostgreSQL would compute, which can differ from Argosy's.
    """
    if not isinstance(query, ast.Select) or query.source is not None:
        return False
    return all(any(each.value is None for each in find_nodes(output, ast.Constant)) for output in query.outputs)


def result_columns(
    context: SchemaContext, query: QueryPlan, source: ast.Query, aliases: tuple[ast.Column, ...], location: int
) -> tuple[Column, ...]:
    """Return the columns of a view or table that holds a query's result. Raises 42601 or 42701."""
    names, outputs = query.columns, map(to_client_type, query.root.fields)
    if len(aliases) > len(names):
        message = f"too many column names: got {len(aliases)}, but the query has {len(names)} columns"
        raise SqlError("42601", message, aliases[-1].location)
    names = (*(each.name for each in aliases), *names[len(aliases) :])
    for position, name in enumerate(names):
        if name in names[:position]:
            raise SqlError("42701", f"column {name} appears more than once", location, "give one of them an alias")
    # The type of an expression has no precision. In PostgreSQL's dialect, a plain column keeps that of its table.
    precisions = numeric_precisions(query.root) if context.rules.keeps_declared_types else [None] * len(names)
    # A cast to plain NUMERIC removes the precision, but leaves no trace in the plan.
    for item in source.outputs if isinstance(source, ast.Select) else ():
        if isinstance(item.expression, ast.Cast) and not precision_of(item.expression) and item.alias in query.columns:
            precisions[query.columns.index(item.alias)] = None
    return tuple(
        Column(name, Type.TEXT if each.type is Type.NULL else each.type, False, declared=precision or each.declared)
        for name, each, precision in zip(names, outputs, precisions, strict=True)
    )


def _put(context: SchemaContext, view: View, text: str) -> None:
    put_view(_with_text(view, text), context.transaction, context.rng)


def _with_text(view: View, text: str) -> View:
    names = tuple(dict.fromkeys(each.name for each in find_nodes(parse_view_query(text), ast.TableName)))
    return replace(view, text=text, dependencies=names)


def dependent_views(context: SchemaContext, name: str) -> Coro[list[View]]:
    """Return the views that name this table or view."""
    return views_reading(context.transaction, name)


def drop_view(context: SchemaContext, name: str) -> Coro[None]:
    """Drop a view and all views that read it."""
    return delete_view(name, context.transaction, context.rng)


def follow_rename(old: str, new: str, transaction: KvTransaction, rng: Rng) -> Coro[None]:
    """Make views and defaults use the new name of a relation. Raises 2BP01 if a WITH query has that name."""
    yield from follow_in_literals(old, new, transaction, rng)
    for view in (yield from views_reading(transaction, old)):
        text = replace_table(view.text, old, quote_identifier(new))
        if not any(each.name == new for each in find_nodes(parse_view_query(text), ast.TableName)):
            raise dependency_error(f"rename {old}", f"view {view.name}", -1, f"the view has a WITH query called {new}")
        put_view(_with_text(view, text), transaction, rng)


def meanings(context: SchemaContext, name: str) -> Coro[Meanings]:
    """Return the views that read a table, each with its present meaning."""
    found = Meanings()
    for view in (yield from dependent_views(context, name)):
        found.append((view, (yield from bind_query(context, parse_view_query(view.text)))[1]))
    return found


def views_using(context: SchemaContext, table: Table, column: Column) -> Coro[list[View]]:
    """Return the views that use a column of a table."""
    return [
        view
        for view, meaning in (yield from meanings(context, table.name))
        if any(isinstance(part, tuple) and part[1:] == (table.id, column.id) for part in meaning)
    ]


def require_valid_views(context: SchemaContext, table: str, subject: str, cascade: bool) -> Coro[None]:
    """Raise 2BP01 if a change has broken a view that reads the table, or drop that view with `cascade`."""
    for view in (yield from dependent_views(context, table)):
        if isinstance((yield from meaning_or_error(context, view.text)), SqlError):
            if not cascade:
                raise dependency_error(subject, f"view {view.name}", -1)
            yield from drop_view(context, view.name)


def pin_dependents(context: SchemaContext, name: str, names: Mapping[str, str]) -> Coro[None]:
    """Make the views that read a changed view see its old columns. `names` maps those to their new names."""
    for each in (yield from dependent_views(context, name)):
        _pin(context, each, name, names)


def keep_meanings(context: SchemaContext, before: Meanings, table: str, names: Mapping[str, str]) -> Coro[None]:
    """Repair views after a column was added or renamed. `names` maps the table's old column names to the new ones."""
    renamed = next((new for old, new in names.items() if old != new), "")
    for view, meaning in before:
        text, tried = view.text, set[int | None]({None})
        outcome = yield from meaning_or_error(context, text)
        # Each reference to the old name is reported as an unknown column, one at a time.
        while renamed and isinstance(outcome, SqlError) and outcome.state == "42703" and outcome.offset not in tried:
            tried.add(outcome.offset)
            text = rename_at(text, [outcome.offset or 0], renamed)
            outcome = yield from meaning_or_error(context, text)
        if outcome == meaning:
            _put(context, view, text)
        elif isinstance((yield from meaning_or_error(context, _pin(context, view, table, names))), SqlError):
            hint = "drop the view, and create it again afterwards"
            raise dependency_error(f"change table {table}", f"view {view.name}", -1, hint)


def _pin(context: SchemaContext, view: View, table: str, names: Mapping[str, str]) -> str:
    """Make a view read a table through a subquery that has the table's old columns. Returns the new text."""
    outputs = (
        quote_identifier(new) + ("" if new == old else f" AS {quote_identifier(old)}") for old, new in names.items()
    )
    text = replace_table(view.text, table, f"(SELECT {', '.join(outputs)} FROM {quote_identifier(table)})")
    _put(context, view, text)
    return text


def meaning_or_error(context: SchemaContext, text: str) -> Coro[Meaning | SqlError]:
    """Return the meaning of a view's text, or the error that binding it raises."""
    try:
        return (yield from bind_query(context, parse_view_query(text)))[1]
    except SqlError as error:
        return error


def bind_query(
    context: SchemaContext,
    query: ast.Query,
    param_types: Sequence[TypeInfo] = (),
    positions: Mapping[str, int] | None = None,
) -> Coro[tuple[QueryPlan, Meaning]]:
    """Return the plan of a query before it is optimized, and its meaning."""
    query = expand_views(query, (yield from load_views(query, context.schema, context.transaction)))
    query, param_types = yield from resolve_types(query, param_types, context.schema, context.transaction)
    tables, routines = (yield from load_tables(query, context.schema, context.transaction)), None
    if find_nodes(query, ast.Call):
        routines = yield from load_binder(
            context.schema, context.transaction, (yield from context.path()), for_view=True
        )
    planning = PlanContext(tables, param_types, positions or {}, plan_query, routines)
    planned = plan_query(planning, query, None)
    parts: Meaning = []
    identities: dict[Field, object] = {}
    _flatten((planned.root, *planning.init_plans), parts, identities)
    return planned, [
        identities.setdefault(each, position) if isinstance(each, Field) else each
        for position, each in enumerate(parts)
    ]


def _flatten(node: object, parts: Meaning, identities: dict[Field, object]) -> None:
    """Append the parts of a plan, except for names, and record the identity of each field that a scan produces."""
    if isinstance(node, plan.Scan):
        identities.update(
            {each: (len(parts), node.table.id, node.table.columns[each.position].id) for each in node.fields}
        )
        parts.append(node.table.id)
    elif isinstance(node, (Field, Constant)):
        parts.append(node)
    elif isinstance(node, Operation):
        parts.append(node.name)
        _flatten(node.arguments, parts, identities)
    elif isinstance(node, (tuple, list)):
        parts.append(len(node))
        for each in node:
            _flatten(each, parts, identities)
    elif is_dataclass(node):
        for each in fields(node):
            _flatten(getattr(node, each.name), parts, identities)
    elif isinstance(node, int):
        parts.append(node)
