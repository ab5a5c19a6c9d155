"""Planning of INSERT, UPDATE and DELETE.

The plan computes complete new rows, including defaults, assignment casts and NOT NULL checks. Uniqueness is checked at
run time, in sql_lite_frontend/executor/write_buffer.py.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.values import fit_numeric
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Scope, assignment_cast, to_client_type
from argosy.sql.planner.check_constraints import plan_checks
from argosy.sql.planner.query.from_clause import table_scan
from argosy.sql.planner.query.outputs import expand_stars, output_names
from argosy.sql.planner.select import plan_query
from argosy.sql.planner.subquery import ClauseBinder, PlanContext, QueryPlan
from argosy.sql.storage.catalog import Column, Index, Table
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.row_encoding import row_layout

EXCLUDED = "excluded"  # the alias of the proposed row in ON CONFLICT DO UPDATE


class DmlPlanner:
    """The planner for one INSERT, UPDATE or DELETE."""

    def __init__(self, context: PlanContext) -> None:
        self._context = context

    def build(self, statement: ast.Insert | ast.Update | ast.Delete) -> QueryPlan:
        """Build the plan. Raises SqlError with the position in the text."""
        match statement:
            case ast.Insert():
                root: Any = self._insert(statement)
            case ast.Update():
                root = self._update(statement)
            case ast.Delete():
                root = self._delete(statement)
        return QueryPlan(root, () if root.returning is None else root.returning.names)

    def _returning(self, statement: ast.Insert | ast.Update | ast.Delete, scan: plan.Scan) -> plan.Returning | None:
        """Bind the RETURNING clause, if there is one, over the columns of a single row of the table."""
        if not statement.returning:
            return None
        scope = Scope()
        scope.add_table(scan.alias, scan.fields)
        clause = ClauseBinder(self._context, scope)
        outputs = expand_stars(statement.returning, scope)
        expressions = tuple(to_client_type(clause.bind(each.expression)) for each in outputs)
        clause.reject_correlated("RETURNING", outputs[0].expression.location)
        return plan.Returning(scan.fields, expressions, output_names(outputs))

    # -- insert ------------------------------------------------------------------------------------------------------

    def _insert(self, statement: ast.Insert) -> plan.Insert:
        scan = table_scan(statement.table, self._context.tables)
        table = scan.table
        if statement.columns is None:
            positions = []
        else:
            positions = [column_position(table, each) for each in statement.columns] or list(range(len(table.columns)))
        if len(set(positions)) != len(positions):
            assert statement.columns, "an implicit column list cannot contain duplicates"
            raise SqlError("42701", "INSERT lists a column more than once", statement.columns[0].location)
        source = self._source(statement, table, positions)
        conflict = self._on_conflict(statement.conflict, scan)
        return plan.Insert(table, source, plan_checks(table), conflict, self._returning(statement, scan))

    def _source(self, statement: ast.Insert, table: Table, positions: list[int]) -> plan.Values | plan.Project:
        if statement.query is None:
            return self._values(statement, table, positions)
        query = plan_query(self._context, statement.query, None)
        _check_width(len(query.columns), len(positions), statement.table.location)
        fields = query.root.fields
        row = self._full_row(table, dict(zip(positions, fields, strict=True)), statement.table.location)
        return plan.Project(query.root, row, _output_fields(row))

    def _values(self, statement: ast.Insert, table: Table, positions: list[int]) -> plan.Values:
        clause = ClauseBinder(self._context, Scope())
        rows = []
        for cells in statement.rows:
            location = cells[0].location if cells else -1
            _check_width(len(cells), len(positions), location)
            rows.append(self._full_row(table, dict(zip(positions, map(clause.bind, cells), strict=True)), location))
        return plan.Values(_output_fields(rows[0]), tuple(rows))

    def _on_conflict(self, on_conflict: ast.OnConflict | None, scan: plan.Scan) -> plan.OnConflict | None:
        """Plan the ON CONFLICT clause. An unqualified column name refers to the existing row."""
        if on_conflict is None:
            return None
        table, targets = scan.table, _conflict_targets(scan.table, on_conflict)
        if on_conflict.assignments is None:
            return plan.OnConflict(targets)
        scope = Scope()
        excluded_fields = [replace(each, table=EXCLUDED) for each in scan.fields]
        scope.add_table(scan.alias, scan.fields)
        scope.add_table(EXCLUDED, excluded_fields)
        scope.hidden = set(excluded_fields)
        clause = ClauseBinder(self._context, scope)
        assigned = _bind_assignments(scan, on_conflict.assignments, clause)
        condition = None if on_conflict.where is None else clause.bind_condition(on_conflict.where)
        clause.reject_correlated("ON CONFLICT", on_conflict.location)
        indexes = _affected_indexes(table, assigned)
        old_positions = old_column_positions(table, indexes)
        row = (
            *(scan.fields[position] for position in old_positions),
            *(assigned.get(i, field) for i, field in enumerate(scan.fields)),
        )
        update = plan.OnConflictUpdate(
            tuple(scope.fields), condition, row, old_positions, tuple(assigned), indexes, plan_checks(table, assigned)
        )
        return plan.OnConflict(targets, update)

    def _full_row(self, table: Table, values: Mapping[int, Expression], location: int) -> tuple[Expression, ...]:
        return tuple(
            coerce_to_column(column, values[position], location)
            if position in values
            else enforce_not_null(column, column_default(column))
            for position, column in enumerate(table.columns)
        )

    # -- update and delete ---------------------------------------------------------------------------------------------

    def _target_rows(self, statement: ast.Update | ast.Delete) -> tuple[plan.Scan, Scope, Any]:
        """Return the table scan, its scope, and the plan for the rows that match the WHERE clause."""
        scan, scope = table_scan(statement.table, self._context.tables), Scope()
        scope.add_table(scan.alias, scan.fields)
        if statement.where is None:
            return scan, scope, scan
        clause = ClauseBinder(self._context, scope)
        condition = clause.bind_condition(statement.where)
        return scan, scope, plan.Filter(clause.attach_applies(scan), condition)

    def _project_old_and_new(
        self, scan: plan.Scan, source: Any, old_positions: Sequence[int], row: tuple[Expression, ...]
    ) -> plan.Project:
        expressions = (*(scan.fields[position] for position in old_positions), *row)
        return plan.Project(source, expressions, _output_fields(expressions))

    def _update(self, statement: ast.Update) -> plan.Update:
        scan, scope, source = self._target_rows(statement)
        clause = ClauseBinder(self._context, scope)
        assigned = _bind_assignments(scan, statement.assignments, clause)
        row = tuple(assigned.get(position, field) for position, field in enumerate(scan.fields))
        indexes = _affected_indexes(scan.table, assigned)
        old_positions = old_column_positions(scan.table, indexes)
        projection = self._project_old_and_new(scan, clause.attach_applies(source), old_positions, row)
        return plan.Update(
            scan.table,
            projection,
            old_positions,
            indexes,
            plan_checks(scan.table, assigned),
            self._returning(statement, scan),
        )

    def _delete(self, statement: ast.Delete) -> plan.Delete:
        scan, _, source = self._target_rows(statement)
        returning = self._returning(statement, scan)
        old_positions = old_column_positions(scan.table, scan.table.indexes)
        if returning is not None:
            used = nodes.referenced_fields(*returning.expressions)
            old_positions = tuple(dict.fromkeys((*old_positions, *(each.position for each in used))))
            returning = replace(returning, fields=tuple(scan.fields[position] for position in old_positions))
        return plan.Delete(
            scan.table, self._project_old_and_new(scan, source, old_positions, ()), old_positions, returning
        )


def _bind_assignments(
    scan: plan.Scan, assignments: Sequence[tuple[ast.Column, Any]], clause: ClauseBinder
) -> dict[int, Expression]:
    """Bind a SET clause to a mapping from column position to new value. Raises 42701 and others."""
    assigned = dict[int, Expression]()
    for column, node in assignments:
        if column.table not in ("", scan.alias):
            raise SqlError(
                "42P01", f"SET can only assign to columns of {scan.alias}, not of {column.table}", column.location
            )
        position = column_position(scan.table, column)
        if position in assigned:
            raise SqlError("42701", f"column {column.name} is assigned more than once", column.location)
        assigned[position] = coerce_to_column(scan.table.columns[position], clause.bind(node), column.location)
    return assigned


def _affected_indexes(table: Table, assigned: Mapping[int, Expression]) -> tuple[Index, ...]:
    """Return the indexes whose entries contain an assigned column."""
    return tuple(each for each in table.indexes if not assigned.keys().isdisjoint(each.source_columns))


def _conflict_targets(table: Table, on_conflict: ast.OnConflict) -> tuple[Index, ...]:
    """Return the unique indexes that an ON CONFLICT clause applies to. Raises 42P10, 42703 or 42601."""
    if not on_conflict.target:
        if on_conflict.assignments is None:
            return table.unique_indexes
        message = "ON CONFLICT DO UPDATE requires a conflict target"
        raise SqlError(
            "42601",
            message,
            on_conflict.location,
            f"name the key, as in ON CONFLICT ({table.column_names(table.primary_key)}) DO UPDATE",
        )
    positions = {column_position(table, each) for each in on_conflict.target}
    indexes = tuple(each for each in table.readable_indexes if each.unique and set(each.columns) == positions)
    if not indexes:
        keys = dict.fromkeys(each.columns for each in table.unique_indexes if each.is_plain)
        message = (
            f"({table.column_names(sorted(positions))}) is not the primary key or a unique index of table {table.name}"
        )
        hint = "use one of: " + ", ".join(f"({table.column_names(each)})" for each in keys)
        raise SqlError("42P10", message, on_conflict.target[0].location, hint[:200])
    return indexes


def old_column_positions(table: Table, indexes: Sequence[Index]) -> tuple[int, ...]:
    """Return the positions of the old values that a write needs: the primary key, then the index columns."""
    return tuple(
        dict.fromkeys((*table.primary_key, *(position for each in indexes for position in each.source_columns)))
    )


def column_position(table: Table, column: ast.Column) -> int:
    """Return the position of a column in `table`. Raises 42703 if it does not exist."""
    for position, each in enumerate(table.columns):
        if each.name == column.name:
            return position
    raise SqlError("42703", f"column {column.name} does not exist in table {table.name}", column.location)


def coerce_to_column(column: Column, value: Expression, location: int) -> Expression:
    """Convert `value` to the column's type and precision, and enforce NOT NULL."""
    expression = assignment_cast(value, column.type, f"column {column.name}", location)
    if column.digits:

        def fit(number: Any, digits: int = column.digits, scale: int = column.scale) -> Any:
            return fit_numeric(number, digits, scale)

        expression = Operation(
            f"fit_{column.digits}_{column.scale}", (expression,), column.type, expression.nullable, fit
        )
    return enforce_not_null(column, expression)


def enforce_not_null(column: Column, value: Expression) -> Expression:
    """Wrap `value` so that a NULL raises 23502 if the column is NOT NULL."""
    if not column.not_null or not value.nullable:
        return value

    def refuse(_: bool) -> None:
        raise SqlError("23502", f"column {column.name} cannot be NULL")

    violation = Operation("refuse_null", (Constant(True, value.type),), value.type, False, refuse)
    return Operation("coalesce", (value, violation), value.type, False)


def column_default(column: Column) -> Constant:
    """Return the column's default value, or NULL if it has none."""
    if not column.default:
        return Constant(None, column.type)
    field = Field(column.name, column.type, True, position=0)
    ((value,),) = compile_decoder(row_layout((column.type,)), (field,), None)([(b"", column.default)], ())
    return Constant(value, column.type)


def _output_fields(row: Sequence[Expression]) -> tuple[Field, ...]:
    return tuple(Field(f"c{position}", each.type, each.nullable) for position, each in enumerate(row))


def _check_width(actual: int, expected: int, location: int) -> None:
    if actual != expected:
        raise SqlError(
            "21000", f"number of values ({actual}) does not match the number of target columns ({expected})", location
        )
