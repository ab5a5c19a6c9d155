"""Planning of INSERT, UPDATE and DELETE.

The plan computes complete new rows, including defaults, assignment casts and NOT NULL checks. Uniqueness is checked at
run time, in sql_lite_frontend/executor/writes/store.py.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.check_constraints import plan_checks, refuse_all_rows
from argosy.sql.planner.columns import (
    before_triggers,
    column_default,
    column_position,
    generated_column_error,
    old_column_positions,
    output_fields,
    plan_row_update,
)
from argosy.sql.planner.context import PlanContext, StatementPlan
from argosy.sql.planner.insert_rows import InsertRows
from argosy.sql.planner.query.from_clause import FromPlanner, table_scan
from argosy.sql.planner.query.outputs import expand_stars, output_names
from argosy.sql.planner.stored.defaults import bind_default
from argosy.sql.planner.stored.indexes import inferred_indexes
from argosy.sql.planner.subquery import ClauseBinder
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import shown_key_names

__all__ = ["DmlPlanner", "bind_assignments", "column_default"]

Resolver = Callable[[ast.Column], Expression | None]
EXCLUDED = "excluded"  # the alias of the proposed row in ON CONFLICT DO UPDATE


class DmlPlanner:
    """The planner for one INSERT, UPDATE or DELETE. `convert` prepares a value of RETURNING for its receiver."""

    def __init__(self, context: PlanContext, convert: Callable[[Expression], Expression]) -> None:
        self._convert = convert
        self._context = context
        self._dialect = Dialect.ARGOSY

    def build(self, statement: ast.Insert | ast.Update | ast.Delete) -> StatementPlan:
        """Build the plan. Raises SqlError with the position in the text."""
        if not isinstance(statement, ast.Delete):
            self._dialect = statement.dialect
        match statement:
            case ast.Insert():
                root: plan.Write = self._insert(statement)
            case ast.Update():
                root = self._update(statement)
            case ast.Delete():
                root = self._delete(statement)
        return StatementPlan(root, () if root.returning is None else root.returning.names)

    def _returning(
        self, statement: ast.Insert | ast.Update | ast.Delete, scope: Scope, fields: tuple[Field, ...]
    ) -> plan.Returning | None:
        """Bind the RETURNING clause, if there is one, over `fields` and the columns of the other tables."""
        if not statement.returning:
            return None
        clause = ClauseBinder(self._context, scope, is_output=True)
        outputs = expand_stars(statement.returning, scope, clause.bind)
        if not outputs:
            raise SqlError("42601", "RETURNING must have at least one column", statement.table.location)
        expressions = tuple(self._convert(clause.bind(each.expression)) for each in outputs)
        clause.reject_correlated("RETURNING", outputs[0].expression.location)
        others = tuple(each for each in nodes.referenced_fields(*expressions) if each not in fields)
        return plan.Returning((*fields, *others), expressions, output_names(outputs), others)

    # -- insert ------------------------------------------------------------------------------------------------------

    def _insert(self, statement: ast.Insert) -> plan.Insert:
        scan = table_scan(statement.table, self._context.tables)
        table, rows = scan.table, InsertRows(statement, scan.table, self._context)
        source = rows.build()
        if statement.alternative:
            conflict: plan.OnConflict | None = plan.OnConflict(table.unique_indexes, None, statement.alternative)
        else:
            conflict = self._on_conflict(statement.conflict, scan)
        scope = _table_scope(scan, _xmax_resolver(scan.alias, conflict) if self._dialect is Dialect.POSTGRES else None)
        returning = self._returning(statement, scope, scan.fields)
        checks = refuse_all_rows(table) if statement.table.hides_rows else plan_checks(table)
        return plan.Insert(table, source, checks, conflict, returning, rows.generated)

    def _on_conflict(self, on_conflict: ast.OnConflict | None, scan: plan.Scan) -> plan.OnConflict | None:
        """Plan the ON CONFLICT clause. An unqualified column name refers to the existing row."""
        if on_conflict is None:
            return None
        table, targets = scan.table, _conflict_targets(scan.table, on_conflict)
        if on_conflict.assignments is None:
            return plan.OnConflict(targets)
        scope, excluded_fields = _table_scope(scan), [replace(each, table=EXCLUDED) for each in scan.fields]
        scope.add_table(EXCLUDED, excluded_fields[: len(table.visible_columns)])
        scope.hidden = set(excluded_fields)
        clause = ClauseBinder(self._context, scope, is_output=True)
        assigned = bind_assignments(scan, on_conflict.assignments, clause, self._context, self._dialect)
        condition = None if on_conflict.where is None else clause.bind_condition(on_conflict.where, is_per_row=True)
        clause.reject_correlated("ON CONFLICT", on_conflict.location)
        change, row = plan_row_update(table, scan.fields, assigned)
        fields = (*scan.fields, *excluded_fields)
        update = plan.OnConflictUpdate(
            fields, condition, row, change.old_positions, tuple(assigned), change.indexes, change.checks
        )
        return plan.OnConflict(targets, update)

    # -- update and delete ---------------------------------------------------------------------------------------------

    def _target_rows(self, statement: ast.Update | ast.Delete) -> tuple[plan.Scan, Scope, plan.Node]:
        """Return the table scan, the statement's scope, and the plan for the rows that match the WHERE clause."""
        scan = table_scan(statement.table, self._context.tables)
        scope = _table_scope(scan)
        source: plan.Node = self._context.hide_rows(scan) if statement.table.hides_rows else scan
        if statement.others is not None:
            others = FromPlanner(self._context, scope, None).build(statement.others.source, statement.others.joins)
            if scope.tables.count(scan.alias) > 1:
                message = f"table name {scan.alias} appears more than once in the statement"
                raise SqlError("42701", message, statement.table.location, "give one of them an alias, as in t AS u")
            source = plan.Join(source, others, "inner", None)
        if statement.where is None:
            return scan, scope, source
        clause = ClauseBinder(self._context, scope)
        condition = clause.bind_condition(statement.where)
        return scan, scope, plan.Filter(clause.attach_applies(source), condition)

    def _update(self, statement: ast.Update) -> plan.Update:
        scan, scope, source = self._target_rows(statement)
        clause = ClauseBinder(self._context, scope, is_output=True)
        assigned = bind_assignments(scan, statement.assignments, clause, self._context, self._dialect)
        update, row = plan_row_update(scan.table, scan.fields, assigned)
        returning = self._returning(statement, scope, scan.fields)
        projection = _project(clause.attach_applies(source), row, returning)
        return replace(update, source=projection, returning=returning, joined=statement.others is not None)

    def _delete(self, statement: ast.Delete) -> plan.Delete:
        scan, scope, source = self._target_rows(statement)
        returning = self._returning(statement, scope, scan.fields)
        old_positions = old_column_positions(scan.table, scan.table.indexes)
        if returning is not None:
            used = (each.position for each in nodes.referenced_fields(*returning.expressions) if each in scan.fields)
            old_positions = tuple(dict.fromkeys((*old_positions, *used)))
            returning = replace(returning, fields=(*(scan.fields[each] for each in old_positions), *returning.others))
        projection = _project(source, [scan.fields[each] for each in old_positions], returning)
        return plan.Delete(scan.table, projection, old_positions, returning, joined=statement.others is not None)


def bind_assignments(
    scan: plan.Scan,
    assignments: Sequence[tuple[ast.Column, ast.Expression]],
    clause: ClauseBinder,
    context: PlanContext,
    dialect: Dialect,
) -> dict[int, Expression]:
    """Bind a SET clause to a mapping from column position to new value. Raises 42701 and others."""
    assigned = dict[int, Expression]()
    for name, node in assignments:
        if name.table not in ("", scan.alias):
            message = f"SET can only assign to columns of {scan.alias}, not of {name.table}"
            raise SqlError("42P01", message, name.location)
        position = column_position(scan.table, name)
        column = before_triggers(scan.table, scan.table.columns[position], "UPDATE")
        if position in assigned:
            message = f"column {name.name} is assigned more than once"
            raise SqlError("42701", message, name.location).for_postgres(state="42601")
        if isinstance(node, ast.Default):
            assigned[position] = scan.fields[position] if column.generated else bind_default(column, context)
        elif column.generated or column.identity == "always":
            raise generated_column_error(column, name.location, "or declare it GENERATED BY DEFAULT")
        else:
            site = context.site("SET", name.location)
            assigned[position] = rules_of(dialect).to_column(column, clause.bind(node), site)
    return assigned


def _xmax_resolver(alias: str, conflict: plan.OnConflict | None) -> Resolver:
    """Return the lookup of `xmax`, by which PostgreSQL's applications tell whether an upsert has inserted a row."""
    kind, may_update = named_type("xid").info, conflict is not None and conflict.update is not None
    xmax = (
        Field("xmax", kind.type, False, declared=kind.declared) if may_update else Constant(0, kind.type, kind.declared)
    )
    return lambda column: xmax if column.name == "xmax" and column.table in ("", alias) else None


def _table_scope(scan: plan.Scan, resolve_other: Resolver | None = None) -> Scope:
    scope = Scope(resolve_other, ignores_case=True)
    scope.add_table(scan.alias, scan.visible_fields)
    scope.sources[scan.alias] = scan.table
    return scope


def _project(source: plan.Node, row: Sequence[Expression], returning: plan.Returning | None) -> plan.Project:
    """Return the source of an UPDATE or DELETE: `row`, then the columns of other tables that RETURNING uses."""
    expressions = (*row, *(() if returning is None else returning.others))
    return plan.Project(source, expressions, output_fields(expressions))


def _conflict_targets(table: Table, on_conflict: ast.OnConflict) -> tuple[Index, ...]:
    """Return the unique indexes that an ON CONFLICT clause applies to. Raises 42P10, 42703 or 42601."""
    if name := on_conflict.constraint:
        if name == table.primary_key_constraint:
            return (table.primary_index,)
        candidates = (*table.readable_indexes, *(each for each in table.indexes if each.exclusion))
        named = tuple(each for each in candidates if each.unique and each.name == name)[:1]
        if named and named[0].exclusion and on_conflict.assignments is not None:
            raise SqlError("42809", "ON CONFLICT DO UPDATE cannot use an exclusion constraint", on_conflict.location)
        if not named:
            raise SqlError("42704", f"table {table.name} has no key called {name}", on_conflict.location)
        return named
    if not on_conflict.target:
        if on_conflict.assignments is None:
            return table.unique_indexes
        message = "ON CONFLICT DO UPDATE requires a conflict target"
        key = "column, …" if table.has_hidden_key else table.column_names(table.primary_key)
        raise SqlError("42601", message, on_conflict.location, f"name the key, as in ON CONFLICT ({key}) DO UPDATE")
    for each in on_conflict.target:
        if isinstance(each, ast.Column):
            column_position(table, each)
    indexes = inferred_indexes(table, on_conflict.target, on_conflict.predicate)
    if not indexes:
        raise _invalid_target(table, on_conflict.target)
    return indexes


def _invalid_target(table: Table, target: Sequence[ast.Expression]) -> SqlError:
    keys = dict.fromkeys(
        shown_key_names(table, each) for each in table.unique_indexes if each.is_key and not each.predicate
    )
    names = ", ".join(each.name if isinstance(each, ast.Column) else "an expression" for each in target)
    message = f"({names}) is not the primary key or a unique index of table {table.name}"
    hint = "use one of: " + ", ".join(f"({each})" for each in keys)
    hint += "; a partial index also needs its WHERE" * any(each.predicate for each in table.unique_indexes)
    return SqlError("42P10", message, target[0].location, hint[:200], "invalid conflict target")
