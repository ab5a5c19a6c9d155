"""Subqueries in expressions: which columns from outside they need, and where their answers stand.

A subquery that needs nothing from outside is answered once, before the statement, and its answer is one more
parameter. One that does is answered for the rows around it by a node `Apply`, below the clause that it stands in; what
it needs of them is one more parameter of its own plan. So spans, gets and limits know both as they know any parameter.
Owns `Clause`, which binds the expressions of one clause. Does not own how they are answered
(sql_lite_frontend/executor/subquery.py). Read next: sql_lite_frontend/executor/subquery.py.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import NUMBER_TYPES, Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Binder, BindHook, Scope, coerce_number, unify_types
from argosy.sql.storage.catalog import Table

Tables = Mapping[str, Table | None]


@dataclass(frozen=True, slots=True)
class QueryPlan:
    """The plan of a statement, and the names of its result's columns."""

    root: Any
    columns: tuple[str, ...]


@dataclass(slots=True)
class PlanContext:
    """What is known where a statement is bound: tables by name, the kinds of parameters, the places of named ones.

    `make` plans a query inside of another. `answers` are the subqueries to be answered first, in this order.
    """

    tables: Tables
    param_types: Sequence[TypeInfo]
    param_positions: Mapping[str, int]
    plan_query: Callable[["PlanContext", ast.Query, "OuterScope | None"], QueryPlan]
    init_plans: list[plan.InitPlan] = field(default_factory=list)
    extra_params: int = 0
    _subquery_count: int = 0

    def new_parameter(self, field: Field, name: str) -> Parameter:
        """A parameter beside those that are given, for a field's value."""
        self.extra_params += 1
        return Parameter(len(self.param_types) + self.extra_params - 1, field.type, field.nullable, name, field.literal)

    def next_subquery_number(self) -> int:
        """The next subquery's number, for people."""
        self._subquery_count += 1
        return self._subquery_count


class OuterScope:
    """The columns around one subquery. `needed`: those of the query right around it, and the parameters they are."""

    def __init__(self, context: PlanContext, scope: Scope) -> None:
        self._context = context
        self._scope = scope
        self.correlated: dict[Field, Parameter] = {}
        self.inherited: set[int] = set()

    def resolve(self, column: ast.Column) -> Expression | None:
        """What a name means there, as a parameter; None if it means nothing."""
        found = self._scope.try_resolve(column)
        if isinstance(found, Field):
            if found not in self.correlated:
                self.correlated[found] = self._context.new_parameter(found, f"outer {found}")
            return self.correlated[found]
        if isinstance(found, Parameter):
            self.inherited.add(found.position)
        return found

    def is_outer_ref(self, expression: Expression) -> bool:
        """Is it a column from outside?"""
        return isinstance(expression, Parameter) and (
            expression.position in self.inherited or expression in self.correlated.values()
        )


class ClauseBinder:
    """Binds the expressions of one clause; `around` puts below it what its subqueries need.

    `special` sees each written expression first, then subqueries are seen to. `known` are answers by their terms.
    """

    def __init__(self, context: PlanContext, scope: Scope, hook: BindHook | None = None) -> None:
        self._context = context
        self._scope = scope
        self._hook = hook
        self.binder = Binder(scope, context.param_types, context.param_positions, self._intercept)
        self.bind = self.binder.bind
        self.bind_condition = self.binder.bind_condition
        self.bound_subqueries: dict[int, Expression] = {}
        self.pending_applies: list[plan.Apply] = []

    def attach_applies(self, source: Any) -> Any:
        """The source, whose rows have the answers beside their fields."""
        for each in self.pending_applies:
            source = replace(each, source=source)
        self.pending_applies = []
        return source

    def reject_correlated(self, clause_name: str, location: int) -> None:
        """Raises 0A000 if a subquery needs the row around it where there is none."""
        if self.pending_applies:
            raise SqlError("0A000", f"a subquery with columns from outside is not supported in {clause_name}", location)

    def _intercept(self, node: Any) -> Expression | None:
        found = None if self._hook is None else self._hook(node)
        if found is None and isinstance(node, ast.Subquery):
            found = self.bound_subqueries.get(id(node))
            if found is None:
                found = self.bound_subqueries[id(node)] = self._bind_subquery(node)
        return found

    def _bind_subquery(self, node: ast.Subquery) -> Expression:
        outer_scope = OuterScope(self._context, self._scope)
        root = self._context.plan_query(self._context, node.query, outer_scope).root
        if node.kind != "exists" and len(root.fields) != 1:
            raise SqlError("42601", f"a subquery of {len(root.fields)} columns where one is needed", node.location)
        if node.kind == "exists":
            limited = plan.Limit(plan.Project(root, (), ()), Constant(1, Type.INTEGER), None)
            return _subquery_result(
                self._register_subquery("exists", limited, outer_scope, Field("", Type.BOOLEAN, False))
            )
        if node.kind == "scalar":
            limited = plan.Limit(root, Constant(2, Type.INTEGER), None)
            return _subquery_result(
                self._register_subquery("scalar", limited, outer_scope, replace(root.fields[0], nullable=True))
            )
        test, root = _coerce_in_operands(self.bind(node.test), root, node.location)
        holder = self._register_subquery("in", root, outer_scope, Field("", Type.BOOLEAN, False))
        return Operation("among", (test, holder), Type.BOOLEAN, test.nullable or root.fields[0].nullable)

    def _register_subquery(self, kind: str, root: Any, outer_scope: OuterScope, value: Field) -> Field | Parameter:
        """What holds the answer: a parameter, or a field beside each row."""
        name = f"subquery {self._context.next_subquery_number()}"
        if outer_scope.correlated or outer_scope.inherited:
            holder = replace(value, name=name)
            positions = tuple(each.position for each in outer_scope.correlated.values())
            self.pending_applies.append(plan.Apply(None, kind, root, tuple(outer_scope.correlated), positions, holder))
            return holder
        parameter = self._context.new_parameter(value, name)
        self._context.init_plans.append(plan.InitPlan(name, kind, root, parameter.position))
        return parameter


def _subquery_result(holder: Field | Parameter) -> Operation:
    return Operation("answer", (holder,), holder.type, holder.nullable)


def _coerce_in_operands(test: Expression, root: Any, location: int) -> tuple[Expression, Any]:
    """What is looked for, and the query, with types that compare."""
    (column,) = root.fields
    if test.type in NUMBER_TYPES and column.type in NUMBER_TYPES:
        test, cell = coerce_number(test, column), coerce_number(column, test)
    else:
        (test, cell), _ = unify_types((test, column), location, "IN")
    if cell is not column:
        root = plan.Project(root, (cell,), (Field(column.name, cell.type, cell.nullable),))
    return test, root
