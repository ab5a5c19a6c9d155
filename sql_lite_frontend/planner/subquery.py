"""Planning of subqueries in expressions.

An uncorrelated subquery becomes an `InitPlan`. It is evaluated once before the statement, and its result becomes an
extra parameter. A correlated subquery becomes an `Apply` node below the clause that contains it, and each outer column
that it uses becomes an extra parameter of its plan. Spans, point reads and limits can therefore treat both like any
other parameter.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from operator import getitem
from typing import Any

from argosy.sql.base.arrays import element_declared
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import (
    Constant,
    Expression,
    Field,
    Operation,
    Parameter,
    referenced_fields,
    substitute,
    walk,
)
from argosy.sql.expression.quantified import compare_any, row_in_subquery
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Binder, BindHook, Scope
from argosy.sql.planner.binding.coercion import coerce_operands
from argosy.sql.planner.binding.session import SESSION_FUNCTIONS
from argosy.sql.planner.binding.site import Site, postgres_rules
from argosy.sql.storage.catalog import Table

Tables = Mapping[str, Table | None]
TRIALS_MAX = 2_000


@dataclass(frozen=True, slots=True)
class QueryPlan:
    """A plan and the names of its result columns.

    `unknowns` holds, by position, the UNKNOWN literals and parameters that the plan returns as text. An INSERT or a set
    operation gives them a type of its own instead.
    """

    root: Any
    columns: tuple[str, ...]
    unknowns: Mapping[int, Expression] = field(default_factory=dict)

    @property
    def values(self) -> tuple[Expression, ...]:
        """The fields of the result, or the entries of `unknowns` in their place."""
        return tuple(self.unknowns.get(position, each) for position, each in enumerate(self.root.fields))


@dataclass(slots=True)
class PlanContext:
    """The state for planning one statement: its tables, its parameters and its uncorrelated subqueries.

    `plan_query` plans a nested query. `init_plans` collects the uncorrelated subqueries in evaluation order.
    `work_tables` has one entry for each recursive query whose recursive part is being planned.
    `shared_queries` has the init plan and the column names of each WITH query that is evaluated only once.
    """

    tables: Tables
    param_types: Sequence[TypeInfo]
    param_positions: Mapping[str, int]
    plan_query: Callable[["PlanContext", ast.Query, "OuterScope | None"], QueryPlan]
    init_plans: list[plan.InitPlan] = field(default_factory=list)
    work_tables: list[plan.WorkTable] = field(default_factory=list)
    shared_queries: dict[ast.WithQuery, tuple[plan.InitPlan, tuple[str, ...]]] = field(default_factory=dict)
    outer_scopes: list["OuterScope"] = field(default_factory=list)
    extra_params: int = 0
    environment_parameter: Parameter | None = None
    uses_session: bool = False
    _subquery_count: int = 0
    _trial_count: int = 0

    @contextmanager
    def trial(self, location: int) -> Iterator[None]:
        """Undo the effects of the binding that is done inside the context.

        Raises 54001 after too many trials, because each level of nested trials doubles the work.
        """
        self._trial_count += 1
        if self._trial_count > TRIALS_MAX:
            message = f"statement has more than {TRIALS_MAX} aggregates that may belong to an outer query"
            raise SqlError("54001", message, location)
        saved = [(each, set(each.correlated), set(each.inherited)) for each in self.outer_scopes]
        init_plan_count, subquery_count = len(self.init_plans), self._subquery_count
        yield
        del self.init_plans[init_plan_count:], self.outer_scopes[len(saved) :]
        self._subquery_count = subquery_count
        for scope, correlated, inherited in saved:
            scope.inherited.intersection_update(inherited)
            for column in scope.correlated.keys() - correlated:
                del scope.correlated[column]

    def environment(self, session: bool = False) -> Parameter:
        """Return the internal parameter that holds the `Environment`, with its `session` if that is asked for."""
        self.uses_session |= session
        if self.environment_parameter is None:
            self.environment_parameter = self.new_parameter(Field("", Type.NULL, False), "environment")
        return self.environment_parameter

    def site(self, dialect: Dialect, name: str, location: int) -> Site | None:
        """Return the context for PostgreSQL's conversions in a clause, or None in the other dialect."""
        return Site(name, location, self.environment) if dialect is Dialect.POSTGRES else None

    def new_parameter(self, field: Field, name: str) -> Parameter:
        """Allocate an internal parameter that holds a value of `field`."""
        self.extra_params += 1
        return Parameter(
            len(self.param_types) + self.extra_params - 1,
            field.type,
            field.nullable,
            name,
            field.literal,
            field.declared,
        )

    def next_subquery_number(self) -> int:
        """Return the next number for labelling a subquery in EXPLAIN."""
        self._subquery_count += 1
        return self._subquery_count


class OuterScope:
    """The outer columns that are visible to one subquery.

    `correlated` maps the columns that it uses from the directly enclosing query to their parameters. `inherited` holds
    the parameter positions of the columns that it uses from queries further out. `bind` binds an expression in the
    clause that contains the subquery.
    """

    def __init__(self, context: PlanContext, scope: Scope, bind: Callable[[Any], Expression] | None = None) -> None:
        self._context = context
        self._scope = scope
        self._bind = bind
        self.correlated: dict[Field, Parameter] = {}
        self.inherited: set[int] = set()
        context.outer_scopes.append(self)

    def aggregate(self, node: ast.Call) -> Expression:
        """Bind an aggregate in the enclosing query, and return its value inside the subquery. Raises 42803."""
        if self._bind is None:
            message = f"aggregate function {node.name} cannot use the columns of an outer query here"
            raise SqlError("42803", message, node.location, "compute it in a subquery of FROM")
        value = self._bind(node)
        if isinstance(self._scope, QueryScope) and (further := self._scope.outer) is not None:
            parameters = (each for each in walk(value) if isinstance(each, Parameter))
            self.inherited.update(each.position for each in parameters if further.is_outer_ref(each))
        return substitute(value, lambda each: self.parameter(each) if isinstance(each, Field) else None)

    def resolve(self, column: ast.Column) -> Expression | None:
        """Resolve a column of an enclosing query to a parameter, or return None if there is no such column."""
        expression = self._scope.try_resolve(column)
        if isinstance(expression, Field):
            return self.parameter(expression)
        if isinstance(expression, Parameter):
            self.inherited.add(expression.position)
        return expression

    def parameter(self, column: Field) -> Parameter:
        """Return the parameter that holds a column of the directly enclosing query, and allocate it on first use."""
        if column not in self.correlated:
            self.correlated[column] = self._context.new_parameter(column, f"outer {column}")
        return self.correlated[column]

    def beyond(self, levels: int) -> "OuterScope | None":
        """Return the outer columns of a WITH query that was defined `levels` subqueries further out."""
        if not levels:
            return self
        further = self._scope.outer if isinstance(self._scope, QueryScope) else None
        further = None if further is None else further.beyond(levels - 1)
        return None if further is None else FurtherScope(self, further)

    def find_table(self, table: str) -> Scope | None:
        """Return the enclosing scope that has a table of this name, if there is one."""
        return self._scope.find_table(table)

    def is_outer_ref(self, expression: Expression) -> bool:
        """Return whether `expression` is a reference to an outer column."""
        return isinstance(expression, Parameter) and (
            expression.position in self.inherited or expression in self.correlated.values()
        )


class FurtherScope(OuterScope):
    """The columns of `further`, as seen from the subquery whose outer scope is `inner`."""

    def __init__(self, inner: OuterScope, further: OuterScope) -> None:
        self._inner, self._further = inner, further
        self.correlated, self.inherited = inner.correlated, inner.inherited

    def resolve(self, column: ast.Column) -> Expression | None:
        """Resolve a column further out, which makes the subquery a correlated one."""
        expression = self._further.resolve(column)
        if isinstance(expression, Parameter):
            self.inherited.add(expression.position)
        return expression

    def aggregate(self, node: ast.Call) -> Expression:
        """Bind an aggregate further out, which makes the subquery a correlated one."""
        value = self._further.aggregate(node)
        parameters = (each for each in walk(value) if isinstance(each, Parameter))
        self.inherited.update(each.position for each in parameters if self._further.is_outer_ref(each))
        return value

    def find_table(self, table: str) -> Scope | None:
        """Return the scope further out that has a table of this name, if there is one."""
        return self._further.find_table(table)

    def beyond(self, levels: int) -> OuterScope | None:
        """Return the outer columns of a WITH query that was defined still further out."""
        further = self._further.beyond(levels)
        return None if further is None else FurtherScope(self._inner, further)


class QueryScope(Scope):
    """The scope of a query that may be inside another."""

    def __init__(self, outer: OuterScope | None) -> None:
        super().__init__(None if outer is None else outer.resolve, ignores_case=True)
        self.outer = outer

    def find_table(self, table: str) -> Scope | None:
        """Return the innermost scope that has a table of exactly this name, if there is one."""
        return super().find_table(table) or (None if self.outer is None else self.outer.find_table(table))


class ClauseBinder:
    """A binder for the expressions of one clause, including their subqueries.

    `hook` sees each AST node first. `bound_subqueries` caches bound subqueries by the identity of their AST node.
    Correlated subqueries wait in `pending_applies` until `attach_applies` adds them to the plan.
    """

    def __init__(self, context: PlanContext, scope: Scope, hook: BindHook | None = None) -> None:
        self._context = context
        self._scope = scope
        self._hook = hook
        self.binder = Binder(scope, context.param_types, context.param_positions, self._intercept, context.environment)
        self.bind = self.binder.bind
        self.bind_condition = self.binder.bind_condition
        self.bound_subqueries: dict[int, Expression] = {}
        self.pending_applies: list[plan.Apply] = []
        self._row_subqueries: dict[int, tuple[Expression, tuple[Field, ...]]] = {}  # by the identity of their query

    def attach_applies(self, source: Any) -> Any:
        """Wrap `source` in the pending Apply nodes, so that its rows carry the subquery results."""
        for each in self.pending_applies:
            source = replace(each, source=source)
        self.pending_applies = []
        return source

    def reject_correlated(self, clause_name: str, location: int) -> None:
        """Raise 0A000 if a correlated subquery is pending. This is for clauses that cannot evaluate one."""
        if self.pending_applies:
            raise SqlError("0A000", f"a correlated subquery is not supported in {clause_name}", location)

    def _intercept(self, node: Any) -> Expression | None:
        expression = self._bind_outer_aggregate(node) if _is_aggregate(node) else None
        if expression is None and self._hook is not None:
            expression = self._hook(node)
        if type(node) is ast.Call and node.name in SESSION_FUNCTIONS:
            self._context.uses_session = True
        if expression is None and isinstance(node, ast.Subquery):
            expression = self.bound_subqueries.get(id(node))
            if expression is None:
                expression = self.bound_subqueries[id(node)] = self._bind_subquery(node)
        return expression

    def _bind_outer_aggregate(self, node: ast.Call) -> Expression | None:
        """Bind an aggregate of outer columns in the query that has them. Returns None for any other aggregate."""
        outer = self._scope.outer if isinstance(self._scope, QueryScope) else None
        operands = _aggregate_operands(node)
        if outer is None or not operands or any(map(self._has_own_column, operands)):
            return None
        with self._context.trial(node.location):
            clause = ClauseBinder(self._context, self._scope)
            values = [clause.bind(each) for each in operands]
            used = referenced_fields(*values, *(each for apply in clause.pending_applies for each in apply.arguments))
            uses_outer = clause.pending_applies or any(
                outer.is_outer_ref(part) for each in values for part in walk(each)
            )
        return outer.aggregate(node) if uses_outer and used.keys().isdisjoint(self._scope.fields) else None

    def _has_own_column(self, node: Any) -> bool:
        """Return True if an expression plainly uses a column of this query. False proves nothing."""
        if isinstance(node, ast.Column):
            return any(each.name == node.name and node.table in ("", each.table) for each in self._scope.fields)
        parts = node.arguments if isinstance(node, ast.Call) else (node.argument,) if isinstance(node, ast.Cast) else ()
        return any(map(self._has_own_column, parts))

    def _plan_subquery(self, node: ast.Subquery, width: int) -> tuple[Any, OuterScope]:
        outer_scope = OuterScope(self._context, self._scope, self.bind)
        root = self._context.plan_query(self._context, node.query, outer_scope).root
        if node.kind != "exists" and len(root.fields) != width:
            expected = "one column" if width == 1 else f"{width} columns"
            raise SqlError("42601", f"subquery must return {expected}, not {len(root.fields)}", node.location)
        return root, outer_scope

    def _bind_column(self, node: ast.Subquery, position: int, width: int) -> Expression:
        """Bind one column of a subquery that stands for a row. All its columns share one evaluation."""
        if id(node.query) not in self._row_subqueries:
            root, outer_scope = self._plan_subquery(node, width)
            field = Field("row", Type.BLOB, True)
            row = Operation("row", root.fields, field.type, False, lambda *values: values, strict=False)
            limited = plan.Limit(plan.Project(root, (row,), (field,)), Constant(2, Type.INTEGER), None)
            holder = self._register_subquery("scalar", limited, outer_scope, field)
            self._row_subqueries[id(node.query)] = _subquery_result(holder), root.fields
        result, fields = self._row_subqueries[id(node.query)]
        column, arguments = fields[position], (result, Constant(position, Type.INTEGER))
        name = "literal_column" if column.literal else "column"
        return Operation(name, arguments, column.type, True, getitem, declared=column.declared)

    def _bind_subquery(self, node: ast.Subquery) -> Expression:
        if node.column:
            return self._bind_column(node, *node.column)
        width = len(node.test) if isinstance(node.test, tuple) else 1
        root, outer_scope = self._plan_subquery(node, width)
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
        if node.kind == "array":
            return self._bind_array(root, outer_scope)
        operands = node.test if isinstance(node.test, tuple) else (node.test,)
        site = self._context.site(node.dialect, node.operator, node.location)
        tests, root = _coerce_in_operands([self.bind(each) for each in operands], root, node, site)
        kind = "in rows" if width > 1 else node.kind
        holder = self._register_subquery(kind, root, outer_scope, Field("", Type.BOOLEAN, False))
        nullable = any(each.nullable for each in (*tests, *root.fields))
        if kind == "in":
            return Operation("among", (*tests, holder), Type.BOOLEAN, nullable)
        if kind == "any":
            arguments = (*tests, Constant(node.operator, Type.TEXT), holder)
            return Operation("any", arguments, Type.BOOLEAN, nullable, compare_any, strict=False)
        return Operation("row_among", (holder, *tests), Type.BOOLEAN, nullable, row_in_subquery, strict=False)

    def _bind_array(self, root: Any, outer_scope: OuterScope) -> Expression:
        (column,) = root.fields
        value = Field("", column.type.array, False, declared=element_declared(column.declared))
        kind = "array of arrays" if column.type.element else "array"
        return _subquery_result(self._register_subquery(kind, root, outer_scope, value))

    def _register_subquery(self, kind: str, root: Any, outer_scope: OuterScope, value: Field) -> Field | Parameter:
        """Register a subquery and return the holder of its result: a field if it is correlated, or else a parameter."""
        name = f"subquery {self._context.next_subquery_number()}"
        if outer_scope.correlated or outer_scope.inherited:
            holder = replace(value, name=name)
            positions = tuple(each.position for each in outer_scope.correlated.values())
            self.pending_applies.append(plan.Apply(None, kind, root, tuple(outer_scope.correlated), positions, holder))
            return holder
        parameter = self._context.new_parameter(value, name)
        self._context.init_plans.append(plan.InitPlan(name, kind, root, parameter.position))
        return parameter


def _is_aggregate(node: Any) -> bool:
    if type(node) is not ast.Call or (node.name in ("min", "max") and len(node.arguments) != 1):
        return False
    return node.name in AGGREGATES or (node.name == "array_agg" and node.dialect is Dialect.POSTGRES)


def _aggregate_operands(node: ast.Call) -> list[Any]:
    """Return the arguments of an aggregate, its FILTER and its sort keys."""
    operands = [each.expression for each in node.order_by]
    for each in node.arguments:
        operands += each.arguments if isinstance(each, ast.Call) and each.name == "filter" else (each,)
    return [each for each in operands if not isinstance(each, ast.Star | ast.Constant)]


def _subquery_result(holder: Field | Parameter) -> Operation:
    return Operation("answer", (holder,), holder.type, holder.nullable, declared=holder.declared)


def _coerce_in_operands(
    tests: Sequence[Expression], root: Any, node: ast.Subquery, site: Site | None
) -> tuple[tuple[Expression, ...], Any]:
    """Coerce the left operands of IN or ANY and the subquery's columns to comparable types."""
    pairs = zip(tests, root.fields, strict=True)
    coerced, cells = zip(*(coerce_operands("IN", *each, node.location, site) for each in pairs), strict=True)
    if site is not None and node.kind == "any" and cells[0].type is Type.JSONB:  # It does not compare as its text.
        coerced, cells = (tuple(map(postgres_rules().in_sort_order, each)) for each in (coerced, cells))
    if cells != root.fields:
        fields = (Field(each.name, cell.type, cell.nullable) for each, cell in zip(root.fields, cells, strict=True))
        root = plan.Project(root, cells, tuple(fields))
    return coerced, root
