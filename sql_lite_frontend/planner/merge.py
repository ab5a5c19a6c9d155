"""Planning of MERGE, as a join of the source with the target, and one CASE that chooses the action of each row."""

from dataclasses import replace

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Operation, split_conjuncts
from argosy.sql.parser import ast
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.check_constraints import plan_checks, refuse_all_rows
from argosy.sql.planner.columns import old_column_positions, output_fields, plan_row_update
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.dml import bind_assignments
from argosy.sql.planner.insert_rows import InsertRows
from argosy.sql.planner.query.from_clause import FromPlanner, join_node, table_scan
from argosy.sql.planner.subquery import ClauseBinder

NO_CHANGE = Constant(None, Type.BLOB)


class MergePlanner:
    """The planner for one MERGE."""

    def __init__(self, statement: ast.Merge, context: PlanContext) -> None:
        self._statement = statement
        self._context = context
        self._keeps_unmatched = not all(each.is_matched for each in statement.clauses)
        self._scan = table_scan(statement.table, context.tables, nullable=self._keeps_unmatched)
        self._actions: list[plan.RowWrite] = []

    def build(self) -> plan.Merge:
        """Build the plan. Raises SqlError with the position in the text."""
        context, scan, others = self._context, self._scan, self._statement.others
        source_scope = Scope()
        source = FromPlanner(context, source_scope, None).build(others.source, others.joins)
        joined_scope = self._with_target(source_scope)
        rows = self._join(source, ClauseBinder(context, joined_scope))
        binders = {True: ClauseBinder(context, joined_scope), False: ClauseBinder(context, source_scope)}
        branches: dict[bool, list[Expression]] = {True: [], False: []}
        with context.branch():
            for clause in self._statement.clauses:
                branches[clause.is_matched] += self._branch(clause, binders[clause.is_matched])
        matched = _case(*branches[True], NO_CHANGE)
        unmatched = _case(*branches[False], NO_CHANGE)
        key = scan.fields[scan.table.primary_key[0]]
        choice = _case(Operation("is_null", (key,), Type.BOOLEAN, False), unmatched, matched)
        for binder in binders.values():
            rows = binder.attach_applies(rows)
        return plan.Merge(scan.table, plan.Project(rows, (choice,), output_fields([choice])), tuple(self._actions))

    def _with_target(self, source: Scope) -> Scope:
        """Return the scope of ON and of WHEN MATCHED. That of WHEN NOT MATCHED has only the source."""
        scan = self._scan
        if scan.alias in source.tables:
            message = f"the source and the target of MERGE are both called {scan.alias}"
            raise SqlError("42712", message, self._statement.table.location, "give one of them an alias, as in t AS u")
        scope = Scope()
        scope.tables = [*source.tables, scan.alias]
        scope.fields = [*source.fields, *scan.visible_fields]
        scope.sources = source.sources | {scan.alias: scan.table}
        scope.hidden = source.hidden
        scope.padded, scope.padded_rows = source.padded, source.padded_rows
        return scope

    def _join(self, source: plan.Node, binder: ClauseBinder) -> plan.Node:
        statement = self._statement
        target = self._context.hide_rows(self._scan) if statement.table.hides_rows else self._scan
        join = ast.Join("left" if self._keeps_unmatched else "inner", statement.table, statement.condition)
        return join_node(source, target, join, binder.bind_condition(statement.condition), binder)

    def _branch(self, clause: ast.MergeClause, binder: ClauseBinder) -> tuple[Expression, Expression]:
        """Return the condition of a WHEN clause and its result, and record its action."""
        condition: Expression = Constant(True, Type.BOOLEAN)
        if clause.condition is not None:
            condition = binder.bind_condition(clause.condition, is_per_row=True)
        if effects.has_effect(condition):  # As in WHERE, and unlike in CASE, a NULL spares the later conjuncts.
            tests = (Operation("is_true", (each,), Type.BOOLEAN, False) for each in split_conjuncts(condition))
            condition = Operation("and", tuple(tests), Type.BOOLEAN, False)
        if clause.action is None:
            return condition, NO_CHANGE
        write, row = self._plan_action(clause.action, binder)
        values = (Constant(len(self._actions), Type.INTEGER), *row)
        self._actions.append(replace(write, source=plan.Values(output_fields(row), ())))
        return condition, Operation("action", values, NO_CHANGE.type, False, lambda *cells: cells, strict=False)

    def _plan_action(
        self, action: ast.Insert | ast.Update | ast.Delete, binder: ClauseBinder
    ) -> tuple[plan.RowWrite, tuple[Expression, ...]]:
        """Return the write of an action, and its source row."""
        scan, table = self._scan, self._scan.table
        if isinstance(action, ast.Update):
            assigned = bind_assignments(scan, action.assignments, binder, self._context, Dialect.POSTGRES)
            return plan_row_update(table, scan.fields, assigned)
        if isinstance(action, ast.Delete):
            positions = old_column_positions(table, table.indexes)
            return plan.Delete(table, plan.NO_ROWS, positions), tuple(scan.fields[each] for each in positions)
        rows = InsertRows(action, table, self._context)
        values = rows.build(binder)
        assert isinstance(values, plan.Values), "an action inserts a single row"
        checks = refuse_all_rows(table) if action.table.hides_rows else plan_checks(table)
        return plan.Insert(table, plan.NO_ROWS, checks, generated=rows.generated), values.rows[0]


def _case(*parts: Expression) -> Expression:
    """Return a CASE of conditions, their results and the final ELSE."""
    return parts[0] if len(parts) == 1 else Operation("case", parts, NO_CHANGE.type, True)
