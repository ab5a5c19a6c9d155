"""Planning of queries. The plan is a direct translation of the clauses, which the optimizer improves afterwards."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from argosy.sql.base.errors import SqlError
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import can_refer_to, spelling_of
from argosy.sql.planner.binding.coercion import replace_with_fields
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.context import OuterScope, PlanContext, QueryPlan, QueryScope
from argosy.sql.planner.query.aggregates import AggregateBinder
from argosy.sql.planner.query.from_clause import FromPlanner
from argosy.sql.planner.query.generators import plan_recursive
from argosy.sql.planner.query.grouping_sets import GroupingSets, with_nullable_keys
from argosy.sql.planner.query.outputs import expand_stars, finish_query, output_field, output_names, resolve_ordinal
from argosy.sql.planner.query.windows import WindowPlanner
from argosy.sql.planner.sets.select_list import SetPlanner, distinct_on
from argosy.sql.planner.subquery import ClauseBinder
lazy from argosy.sql.planner.binding.relation_names import without_relation_names
lazy from argosy.sql.planner.query.equal_values import by_equality
lazy from argosy.sql.planner.query.locking import lock_targets, with_locking_subqueries
lazy from argosy.sql.planner.query.set_operations import plan_set_operation, plan_values


def plan_query(context: PlanContext, query: ast.Query, outer_scope: OuterScope | None) -> QueryPlan:
    """Plan a query or, with `outer_scope`, a subquery. Raises SqlError with the position in the text."""
    match query:
        case ast.Select():
            planner = SelectPlanner(context, with_locking_subqueries(query) if query.locks else query, outer_scope)
            try:
                return planner.build()
            finally:
                vars(planner).clear()  # Its binders refer back to it, and would keep the literals until a collection.
        case ast.RecursiveQuery():
            return plan_recursive(context, query, outer_scope)
        case ast.Values():
            return plan_values(context, query, outer_scope)
    return plan_set_operation(context, query, lambda part: plan_query(context, part, outer_scope))


class SelectPlanner:
    """The planner for one SELECT, which processes the clauses in their logical order of evaluation."""

    def __init__(
        self, context: PlanContext, select: ast.Select, outer_scope: OuterScope | None, scope: QueryScope | None = None
    ) -> None:
        self._context = context
        self._select = select
        self._outer_scope = outer_scope
        self._scope = scope or QueryScope(outer_scope)
        self._rules = rules_of(select.dialect)
        if not self._rules.aliases_every_output:
            self._scope.output_aliases = {each.alias for each in select.outputs}
        self._set_calls = SetPlanner()
        self._row_binder: ClauseBinder = ClauseBinder(
            context, self._scope, lambda node: self._set_calls.bind(node, self._row_binder)
        )
        self._aggregate_binder = aggregate_binder = AggregateBinder(self._row_binder)
        self._group_keys: dict[Expression, Field] = {}
        self._sets = GroupingSets(
            context, self._group_keys, lambda node: without_relation_names(self._row_binder.bind(node))
        )
        self._group_binder: ClauseBinder = ClauseBinder(
            context,
            self._scope,
            lambda node: (
                self._windows.bind(node)
                or aggregate_binder.bind(node)
                or self._sets.bind(node)
                or (self._set_calls.bind(node, self._group_binder) if self._windows.allowed else None)
            ),
            is_output=True,
        )
        self._windows: WindowPlanner = WindowPlanner(context, select.windows, self._bind_window_input)
        self._aggregates = aggregate_binder.aggregates
        self._from = FromPlanner(context, self._scope, outer_scope)
        self._subquery_fields: list[Field] = []
        self._equal_outputs: dict[Expression, list[int]] = {}  # the identities of the outputs that have each value

    def build(self) -> QueryPlan:
        """Build the plan. Raises SqlError with the position in the text."""
        select = self._select
        source = self._from.build(select.source, select.joins)
        if select.where is not None:
            condition = self._row_binder.bind_condition(select.where)
            source = plan.Filter(self._row_binder.attach_applies(source), condition)
        locks = lock_targets(self._context, select, source) if select.locks else ()
        outputs = expand_stars(select.outputs, self._scope, self._probe)
        self._set_calls.clause = self._row_binder
        keys = [self._add_group_key(each, outputs) for each in select.group_by]
        source = self._set_calls.attach(self._row_binder.attach_applies(source))
        self._set_calls.clause = self._group_binder
        self._group_binder.bound_subqueries |= self._row_binder.bound_subqueries
        expressions = self._bind_outputs(outputs)
        select, order, distinct_keys = self._bind_order(outputs, expressions)
        self._windows.allowed = False
        having = None if select.having is None else self._group_binder.bind_condition(select.having)
        is_grouped = bool(keys or select.grouping_sets or self._aggregates or having is not None)
        if locks and (is_grouped or select.distinct or distinct_keys or self._windows.results):
            source, locks = plan.Lock(source, locks), ()  # PostgreSQL refuses these. They lock all that they read.
        if not is_grouped:
            source = self._windows.attach(self._group_binder.attach_applies(source), lambda each: each)
        else:
            if not select.grouping_sets:
                self._add_dependent_keys(*expressions, *order, having, *self._windows.inputs, *self._set_calls.inputs)
            source = self._group_by(self._row_binder.attach_applies(source), keys)
            expressions = self._rebind_items(expressions, outputs)
            order = self._rebind_items(order, select.order_by)
            source = self._after_groups(source, having)
        if distinct_keys and self._select.order_by and self._set_calls.can_follow(order):
            source, distinct_keys = distinct_on(source, order, select.order_by, distinct_keys), 0
        source = self._set_calls.attach(source)
        return finish_query(
            source, expressions, output_names(outputs), order, select, self._row_binder, distinct_keys, locks
        )

    def _probe(self, node: ast.Expression) -> Expression:
        """Bind an output only to learn its type. Its aggregates, windows and subqueries do not enter the plan."""
        with self._context.trial(node.location):
            planner = SelectPlanner(self._context, self._select, self._outer_scope, self._scope)
            planner._set_calls.clause = planner._group_binder
            return planner._group_binder.bind(node)

    def _bind_outputs(self, outputs: list[ast.SelectItem]) -> list[Expression]:
        self._aggregate_binder.repeats_volatile = self._windows.repeats_volatile = True
        expressions = [self._bind_output(each.expression, self._group_binder) for each in outputs]
        self._aggregate_binder.repeats_volatile = self._windows.repeats_volatile = False
        return list(map(self._windows.as_key, expressions))

    def _bind_output(self, node: ast.Expression, clause: ClauseBinder) -> Expression:
        """Bind an output. Equal outputs stay distinct if they are volatile, or if a grouping set can omit one."""
        value = clause.bind(node)
        if not self._select.grouping_sets and not nodes.is_volatile(value):
            return value
        equal = self._equal_outputs.setdefault(value, [])
        if id(node) not in equal:
            equal.append(id(node))
        return nodes.distinct_copy(value, equal.index(id(node)))

    def _bind_order(
        self, outputs: list[ast.SelectItem], expressions: list[Expression]
    ) -> tuple[ast.Select, list[Expression], int]:
        """Return the query with a complete ORDER BY, its bound keys, and how many of them DISTINCT ON covers.

        DISTINCT ON needs rows with equal keys to be adjacent, so the keys that ORDER BY omits are appended to it.
        """
        select = self._select
        bound = {id(each.expression): value for each, value in zip(outputs, expressions, strict=True)}

        def bind(node: ast.Expression) -> Expression:
            node = self._resolve_output_ref(node, outputs)
            return bound.get(id(node)) or self._windows.as_key(self._group_binder.bind(node))

        order = [bind(each.expression) for each in select.order_by]
        if not select.distinct_on:
            return select, order, 0
        keys = {bind(each): each for each in select.distinct_on}
        missing = [each for each in keys if each not in order]
        order += missing
        count = next((position for position, each in enumerate(order) if each not in keys), len(order))
        if len(set(order[:count])) < len(keys):
            message = "ORDER BY must begin with the expressions of DISTINCT ON"
            raise SqlError("42P10", message, select.distinct_on[0].location, "order by other keys in an outer query")
        appended = (ast.OrderByItem(keys[each], False, self._rules.nulls_first) for each in missing)
        return replace(select, order_by=(*select.order_by, *appended)), order, count

    def _is_group_input(self, node: ast.Expression, outputs: list[ast.SelectItem]) -> bool:
        """Return whether a key of GROUP BY names a column of FROM: exactly, or in another case if no alias does."""
        if isinstance(node, ast.Column) and all(each.alias != node.name for each in outputs):
            node = replace(node, name=spelling_of(node, (each.name for each in self._scope.fields)))
        return self._is_input_column(node)

    def _is_input_column(self, node: ast.Expression) -> bool:
        """Return whether `node` names a column of FROM, which in GROUP BY takes precedence over an output alias."""
        return isinstance(node, ast.Column) and any(
            each.name == node.name and can_refer_to(node, each) for each in self._scope.fields
        )

    def _resolve_output_ref(self, node: ast.Expression, outputs: list[ast.SelectItem]) -> ast.Expression:
        """Replace an output's number or alias in GROUP BY or ORDER BY with that output's expression."""
        position = resolve_ordinal(node, len(outputs))
        if position is not None:
            return outputs[position].expression
        if isinstance(node, ast.Column) and not node.table:
            aliases = () if self._is_input_column(node) else (each.alias for each in outputs)
            name = spelling_of(node, aliases)
            matches = [each for each in outputs if each.alias == name]
            if (
                self._rules.aliases_every_output
                and len(matches) > 1
                and len({self._group_binder.bind(each.expression) for each in matches}) > 1
            ):
                raise SqlError("42702", f'"{name}" is ambiguous: several output columns have that name', node.location)
            if matches:
                return matches[0].expression
        return node

    # -- groups ------------------------------------------------------------------------------------------------------

    def _add_group_key(self, node: ast.Expression, outputs: list[ast.SelectItem]) -> Expression:
        output = node if self._is_group_input(node, outputs) else self._resolve_output_ref(node, outputs)
        key = self._row_binder.bind(node) if output is node else self._bind_output(output, self._row_binder)
        key = without_relation_names(key)
        field = output_field(key, "key")
        self._group_keys.setdefault(key, replace(field, nullable=True) if self._select.grouping_sets else field)
        return key

    def _bind_window_input(self, node: ast.Expression) -> Expression:
        """Bind an expression inside a window call. Its field must be nullable if a grouping set can make it NULL."""
        value = self._group_binder.bind(node)
        return with_nullable_keys(replace_with_fields(value, self._group_keys)) if self._select.grouping_sets else value

    def _add_dependent_keys(self, *needed: Expression | None) -> None:
        """Also group by the needed columns of each table whose primary key is grouped: they are constant per group."""
        positions = {(each.table, each.position) for each in self._group_keys if isinstance(each, Field)}
        grouped_tables = {
            table for table, key in self._from.primary_keys.items() if all((table, each) in positions for each in key)
        }
        correlated_fields = (field for each in self._group_binder.pending_applies for field in each.arguments)
        for each in nodes.referenced_fields(*needed, *correlated_fields):
            if each.table in grouped_tables:
                self._group_keys.setdefault(each, output_field(each, "key"))

    def _group_by(self, source: plan.Node, keys: Sequence[Expression]) -> plan.Node:
        """Return the groups of all grouping sets, with the results of the subqueries that are evaluated for them."""
        self._subquery_fields = [each.result_field for each in self._group_binder.pending_applies]
        self._group_binder.pending_applies = [
            replace(each, arguments=tuple(self._rebind_to_groups(field, -1) for field in each.arguments))
            for each in self._group_binder.pending_applies
        ]
        groups = plan.GroupBy(
            source,
            tuple(self._group_keys),
            tuple(self._aggregates),
            (*self._group_keys.values(), *self._aggregates.values()),
        )
        sets = [[keys[i] for i in each] for each in self._select.grouping_sets]
        if sets or self._sets.calls:
            source = self._sets.expand(groups, sets or [groups.keys], self._rules)
        else:
            source = by_equality(groups, self._rules)
        return self._group_binder.attach_applies(source)

    def _after_groups(self, source: plan.Node, having: Expression | None) -> plan.Node:
        """Add HAVING and the windows, and rewrite the set-returning calls over the groups."""
        if having is not None and self._select.having is not None:
            source = plan.Filter(source, self._rebind_to_groups(having, self._select.having.location))
        rebind = partial(self._rebind_to_groups, location=-1)
        source = self._windows.attach(source, rebind)
        self._set_calls.rebind(rebind)
        return source

    def _rebind_items(
        self, expressions: list[Expression], items: Sequence[ast.SelectItem | ast.OrderByItem]
    ) -> list[Expression]:
        return [
            self._rebind_to_groups(each, item.expression.location)
            for each, item in zip(expressions, items, strict=True)
        ]

    def _rebind_to_groups(self, expression: Expression, location: int) -> Expression:
        """Rewrite `expression` over the output of the GroupBy node. Raises 42803 if it uses an ungrouped column."""
        rebound = replace_with_fields(expression, self._group_keys)
        group_fields = {
            *self._group_keys.values(),
            *self._aggregates.values(),
            *self._subquery_fields,
            *self._windows.results,
            *self._set_calls.results,
            *self._sets.calls.values(),
        }
        for each in nodes.referenced_fields(rebound):
            if each not in group_fields:
                message = f"column {each} is neither in GROUP BY nor inside an aggregate function"
                raise SqlError("42803", message, location, "add it to GROUP BY, or aggregate it")
        return with_nullable_keys(rebound) if self._select.grouping_sets else rebound
