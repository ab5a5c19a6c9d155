"""Planning of the locking clauses of a SELECT."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.query.lowering import with_locks
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner import plan
from argosy.sql.planner.context import PlanContext

# Of several clauses for one table, the one that is latest in these orders applies.
_MODES = ("key share", "share", "no key update", "update")
_POLICIES = ("wait", "skip", "nowait")


def with_locking_subqueries(select: ast.Select) -> ast.Select:
    """Pass the locking clauses on to the subqueries and views in FROM that they name. Raises 42P01 or 0A000."""
    aliases = {each.alias.lower() for each in _items(select.source, select.joins)}
    for name in (name for each in select.locks for name in each.tables if name.lower() not in aliases):
        raise SqlError("42P01", f'relation "{name}" in the locking clause was not found in FROM')

    def pass_on(item: ast.FromItem) -> ast.FromItem:
        if isinstance(item, ast.JoinedTable):
            return replace(item, source=pass_on(item.source), joins=in_joins(item.joins))
        if isinstance(item, ast.DerivedTable) and item.definition is None:
            inherited = tuple(replace(each, tables=()) for each in _clauses_for(item.alias, select))
            return replace(item, query=with_locks(item.query, inherited))
        if isinstance(item, ast.DerivedTable) and any(each.tables for each in _clauses_for(item.alias, select)):
            hint = "write the locking clause inside the WITH query"
            raise SqlError("0A000", f"a locking clause cannot name the WITH query {item.alias}", item.location, hint)
        return item

    def in_joins(joins: Sequence[ast.Join]) -> tuple[ast.Join, ...]:
        return tuple(replace(each, table=pass_on(each.table)) for each in joins)

    return replace(select, source=select.source and pass_on(select.source), joins=in_joins(select.joins))


def lock_targets(context: PlanContext, select: ast.Select, source: plan.Node) -> tuple[plan.LockTarget, ...]:
    """Return the tables of FROM whose rows the query locks, with their keys among the fields of `source`."""
    fields, targets = {(each.table, each.position): each for each in source.fields}, list[plan.LockTarget]()
    for item in _items(select.source, select.joins):
        table = context.tables[item.name] if isinstance(item, ast.TableName) else None
        if table is not None and (clauses := _clauses_for(item.alias, select)):
            if any((item.alias, each) not in fields for each in table.primary_key):
                message = f"locking the rows of {item.alias} is not supported inside this join"
                raise SqlError("0A000", message, item.location, "remove the alias of the join")
            key = tuple(fields[item.alias, each] for each in table.primary_key)
            mode = max((each.mode for each in clauses), key=_MODES.index)
            policy = max((each.policy for each in clauses), key=_POLICIES.index)
            targets.append(plan.LockTarget(table, key, mode, policy))
    context.takes_locks |= bool(targets)
    return tuple(targets)


def locked_names(select: ast.Select) -> Iterator[str]:
    """Yield the names of the relations whose rows the locking clauses of a query can reach."""
    for item in _items(select.source, select.joins) if select.locks else ():
        if _clauses_for(item.alias, select) and not (isinstance(item, ast.DerivedTable) and item.definition):
            yield from (each.name for each in find_nodes(item, ast.TableName))


def _clauses_for(alias: str, select: ast.Select) -> list[ast.LockClause]:
    return [each for each in select.locks if not each.tables or alias.lower() in map(str.lower, each.tables)]


def _items(first: ast.FromItem | None, joins: Sequence[ast.Join]) -> Iterator[ast.FromItem]:
    for item in (first, *(each.table for each in joins)):
        if isinstance(item, ast.JoinedTable):
            yield from _items(item.source, item.joins)
        elif item is not None:
            yield item
