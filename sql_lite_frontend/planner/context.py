"""The state for planning one statement, and the scopes through which a subquery sees the queries around it."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import NamedTuple, Protocol

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.session_use import SessionUse
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import (
    Expression,
    Field,
    Parameter,
    substitute,
    walk,
)
from argosy.sql.parser import ast
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binder import Binder, Scope
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.fixed_values import FixedValues
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.routines import Trigger

Tables = Mapping[str, Table | None]
TRIALS_MAX = 2_000


@dataclass(frozen=True, slots=True)
class QueryPlan:
    """A plan and the names of its result columns.

    `unknowns` holds, by position, the UNKNOWN literals and parameters that the plan returns as text. An INSERT or a set
    operation gives them a type of its own instead.
    """

    root: plan.Node
    columns: tuple[str, ...]
    unknowns: Mapping[int, Expression] = field(default_factory=dict)

    @property
    def values(self) -> tuple[Expression, ...]:
        """The fields of the result, or the entries of `unknowns` in their place."""
        return tuple(self.unknowns.get(position, each) for position, each in enumerate(self.root.fields))


class StatementPlan(NamedTuple):
    """The plan of a whole statement, which may be a write, and the names of its result columns."""

    root: plan.Root
    columns: tuple[str, ...]


class RoutineBinder(Protocol):
    """The binding of calls of stored functions. Each `bind` method returns None for a call that cannot be of one."""

    def bind(self, node: ast.Call, binder: Binder, context: "PlanContext") -> Expression | None:
        """Bind a call that must have one value."""

    def bind_attribute(self, node: ast.Column, binder: Binder, context: "PlanContext") -> Expression | None:
        """Bind `table.name` as the call `name(table)`."""

    def bind_rows(self, node: ast.Call, binder: Binder, context: "PlanContext", in_from: bool) -> plan.SetCall | None:
        """Bind a call in FROM, or else one that returns a set."""

    def hides_builtin(self, node: ast.Call, args: Sequence[Expression]) -> bool:
        """Return whether a call means a stored function, even if a built-in one fits too."""

    def keeps_settings(self, trigger: Trigger) -> bool:
        """Return whether a trigger is sure to change no setting."""


@dataclass(slots=True)
class PlanContext:
    """The state for planning one statement: its tables, its parameters and its uncorrelated subqueries.

    `plan_query` plans a nested query. `init_plans` collects the uncorrelated subqueries in evaluation order.
    `work_tables` has one entry for each recursive query whose recursive part is being planned.
    `shared_queries` has the init plan and the column names of each WITH query that is evaluated only once.
    `routines` is set only if the statement may call stored functions, because loading them takes a request.
    """

    tables: Tables
    param_types: Sequence[TypeInfo]
    param_positions: Mapping[str, int]
    plan_query: Callable[["PlanContext", ast.Query, "OuterScope | None"], QueryPlan]
    routines: "RoutineBinder | None" = None
    fixed: FixedValues = field(default_factory=FixedValues)
    padded_rows: set[str] = field(default_factory=set)  # the aliases whose whole row is used, and may be padding
    builtin_calls: set[str] = field(default_factory=set)  # the names that were bound without `routines`
    init_plans: list[plan.InitPlan] = field(default_factory=list)
    work_tables: list[plan.WorkTable] = field(default_factory=list)
    recursions: dict[int, "Iteration"] = field(default_factory=dict)  # by the position of their work table
    shared_queries: dict[ast.WithQuery, tuple[plan.InitPlan, tuple[str, ...]]] = field(default_factory=dict)
    outer_scopes: list["OuterScope"] = field(default_factory=list)
    extra_params: int = 0
    environment_parameter: Parameter | None = None
    uses_session: bool = False
    may_wait: bool = False
    takes_locks: bool = False
    calls_routines: bool = False
    routine_uses: set[SessionUse] = field(default_factory=set)
    calls_table_function: bool = False
    calls_stable_reader: bool = False
    hidden_table: str = ""
    is_in_branch: bool = False
    is_in_choice: bool = False  # whether a condition decides about that branch, and not only a lack of rows
    has_subquery_in_branch: bool = False
    _subquery_count: int = 0
    _trial_count: int = 0

    def note_call(self, node: ast.Call) -> None:
        """Add a call to `builtin_calls` if it could mean a stored function."""
        is_open = self.routines is None and node.dialect is Dialect.POSTGRES and node.schema not in SYSTEM_SCHEMAS
        if is_open and rules_of(node.dialect).functions.is_public(node.name):
            self.builtin_calls.add(node.name)

    @contextmanager
    def branch(self, is_choice: bool = True) -> Iterator[None]:
        """Mark the expressions that are bound inside the context as ones that an execution may skip."""
        was_in_branch = self.is_in_branch
        was_in_choice = self.is_in_choice
        self.is_in_branch = True
        self.is_in_choice |= is_choice
        try:
            yield
        finally:
            self.is_in_branch = was_in_branch
            self.is_in_choice = was_in_choice

    @contextmanager
    def trial(self, location: int) -> Iterator[None]:
        """Undo the effects of the binding that is done inside the context.

        Raises 54001 after too many trials, because each level of nested trials doubles the work.
        """
        self._trial_count += 1
        if self._trial_count > TRIALS_MAX:
            message = f"statement has more than {TRIALS_MAX} aggregates that may belong to an outer query"
            raise SqlError("54001", message, location)
        saved = [(each, set(each.correlated), set(each.inherited), set(each.shared)) for each in self.outer_scopes]
        init_plan_count, subquery_count = len(self.init_plans), self._subquery_count
        yield
        del self.init_plans[init_plan_count:], self.outer_scopes[len(saved) :]
        self._subquery_count = subquery_count
        for scope, correlated, inherited, shared in saved:
            for definition in scope.shared.keys() - shared:
                del scope.shared[definition]
            scope.inherited.intersection_update(inherited)
            for column in scope.correlated.keys() - correlated:
                del scope.correlated[column]

    def iteration_read_by(self, query: plan.Node) -> "Iteration | None":
        """Return the innermost enclosing recursion whose rows a query reads, directly or through a shared query."""
        for position, iteration in reversed(self.recursions.items()):
            if plan.work_tables_read(query) & {position, *(each.position for each in iteration.shared.values())}:
                return iteration
        return None

    def may_write(self, query: plan.Node) -> bool:
        """Return whether a query that was just planned may change or lock something."""
        return (self.uses_session or self.takes_locks) and effects.may_write(query)

    def reads_moving_position(self, part: object) -> bool:
        """Return whether a part reads the position of a sequence, in a statement that may move it."""
        return self.uses_session and not self.fixed.is_steady and effects.reads_positions(part)

    def environment(self, session: bool = False, waits: bool = True) -> Parameter:
        """Return the internal parameter that holds the `Environment`, with its `session` if that is asked for."""
        self.uses_session |= session
        self.may_wait |= session and waits
        if self.environment_parameter is None:
            self.environment_parameter = self.new_parameter(Field("", Type.NULL, False), "environment")
            self.fixed.parameters.add(self.environment_parameter.position)
        return self.environment_parameter

    def hide_rows(self, scan: plan.Scan) -> plan.Values:
        """Return the empty source that row-level security puts in place of a scan."""
        self.hidden_table = scan.table.name
        self.environment(session=True, waits=False)  # Each execution checks the setting `row_security`.
        return plan.Values(scan.fields, ())

    def site(self, name: str, location: int) -> Site:
        """Return the context of the conversions in a clause."""
        return Site(name, location, self.environment)

    def new_parameter(self, field: Field, name: str) -> Parameter:
        """Allocate an internal parameter that holds a value of `field`."""
        self.extra_params += 1
        return Parameter(
            len(self.param_types) + self.extra_params - 1,
            field.type,
            field.nullable,
            name or "value",  # A parameter without a name would count as the client's.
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
    clause that contains the subquery. `shared` has its volatile WITH queries that use outer columns.
    """

    def __init__(
        self, context: PlanContext, scope: Scope, bind: Callable[[ast.Expression], Expression] | None = None
    ) -> None:
        self._context = context
        self._scope = scope
        self._bind = bind
        self.correlated: dict[Field, Parameter] = {}
        self.inherited: set[int] = set()
        self.shared: dict[ast.WithQuery, plan.InitPlan] = {}
        context.outer_scopes.append(self)

    def with_shared_queries(self, root: plan.Node) -> plan.Node:
        """Return the plan of the subquery, in each run of which all uses of a `shared` query have the same rows."""
        for each in reversed(self.shared.values()):
            assert isinstance(each.query, plan.Node), "a shared query is not a write"
            holder = Field(each.name, Type.NULL, False)
            rows = plan.Apply(plan.Values((), ((),)), each.kind, each.query, (), (), holder, is_lazy=True)
            joined = plan.Lateral(rows, root, (holder,), (each.position,), outer=False)
            root = plan.Project(joined, root.fields, tuple(map(replace, root.fields)))
        return root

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


class Iteration(OuterScope):
    """The recursive part of a query whose outer scope is `enclosing`. Each iteration computes its `shared` queries."""

    def __init__(self, context: PlanContext, enclosing: OuterScope | None) -> None:
        super().__init__(context, Scope())
        self.enclosing = enclosing


class FurtherScope(OuterScope):
    """The columns of `further`, as seen from the subquery whose outer scope is `inner`."""

    def __init__(self, inner: OuterScope, further: OuterScope) -> None:
        self._inner, self._further = inner, further
        self.correlated, self.inherited = inner.correlated, inner.inherited
        self.shared = further.shared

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
