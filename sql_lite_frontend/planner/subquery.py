"""Planning of subqueries in expressions.

An uncorrelated subquery becomes an `InitPlan`. It is evaluated once before the statement, and its result becomes an
extra parameter. A correlated subquery becomes an `Apply` node below the clause that contains it, and each outer column
that it uses becomes an extra parameter of its plan. Spans, point reads and limits can therefore treat both like any
other parameter.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from argosy.sql.base.arrays import element_declared
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter
from argosy.sql.expression.quantified import compare_any, row_in_subquery
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Binder, BindHook, Scope
from argosy.sql.planner.binding.coercion import coerce_operands
from argosy.sql.planner.binding.session import SESSION_FUNCTIONS
from argosy.sql.planner.binding.site import Site, postgres_rules
from argosy.sql.storage.catalog import Table

Tables = Mapping[str, Table | None]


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
    shared_queries: dict[ast.Query, tuple[plan.InitPlan, tuple[str, ...]]] = field(default_factory=dict)
    extra_params: int = 0
    environment_parameter: Parameter | None = None
    uses_session: bool = False
    _subquery_count: int = 0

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
    the parameter positions of the columns that it uses from queries further out.
    """

    def __init__(self, context: PlanContext, scope: Scope) -> None:
        self._context = context
        self._scope = scope
        self.correlated: dict[Field, Parameter] = {}
        self.inherited: set[int] = set()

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
        expression = None if self._hook is None else self._hook(node)
        if type(node) is ast.Call and node.name in SESSION_FUNCTIONS:
            self._context.uses_session = True
        if expression is None and isinstance(node, ast.Subquery):
            expression = self.bound_subqueries.get(id(node))
            if expression is None:
                expression = self.bound_subqueries[id(node)] = self._bind_subquery(node)
        return expression

    def _bind_subquery(self, node: ast.Subquery) -> Expression:
        outer_scope = OuterScope(self._context, self._scope)
        root = self._context.plan_query(self._context, node.query, outer_scope).root
        width = node.column[1] if node.column else len(node.test) if isinstance(node.test, tuple) else 1
        if node.kind != "exists" and len(root.fields) != width:
            expected = "one column" if width == 1 else f"{width} columns"
            raise SqlError("42601", f"subquery must return {expected}, not {len(root.fields)}", node.location)
        if node.column:
            column = root.fields[node.column[0]]
            root = plan.Project(root, (column,), (replace(column),))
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


def _subquery_result(holder: Field | Parameter) -> Operation:
    return Operation("answer", (holder,), holder.type, holder.nullable, declared=holder.declared)


def _coerce_in_operands(
    tests: Sequence[Expression], root: Any, node: ast.Subquery, site: Site | None
) -> tuple[tuple[Expression, ...], Any]:
    """Coerce the left operands of IN or ANY and the subquery's columns to comparable types."""
    pairs = zip(tests, root.fields, strict=True)
    coerced, cells = zip(*(coerce_operands("IN", *each, node.location, site) for each in pairs), strict=True)
    if site is not None and node.kind == "any":  # jsonb and enum values do not compare as their texts do.
        coerced, cells = (tuple(map(postgres_rules().in_sort_order, each)) for each in (coerced, cells))
    if cells != root.fields:
        fields = (Field(each.name, cell.type, cell.nullable) for each, cell in zip(root.fields, cells, strict=True))
        root = plan.Project(root, cells, tuple(fields))
    return coerced, root
