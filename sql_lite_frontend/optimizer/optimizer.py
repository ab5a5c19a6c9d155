"""The optimizer's entry point. It rewrites a plan by rules, and then searches for its cheapest form."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial, reduce

from argosy.sql.optimizer.column_pruning import prune_columns
from argosy.sql.optimizer.constant_propagation import propagate_constants
from argosy.sql.optimizer.disjunctions import factor_disjunctions
from argosy.sql.optimizer.filter_pushdown import fold_constants, push_filters
from argosy.sql.optimizer.late_subqueries import postpone_subqueries
from argosy.sql.optimizer.limits import push_limits
from argosy.sql.optimizer.materialization import materialize_scans
from argosy.sql.optimizer.outer_joins import simplify_outer_joins
from argosy.sql.optimizer.projection_merge import merge_projections
from argosy.sql.optimizer.search.paths import Search
from argosy.sql.optimizer.subqueries import join_subqueries
from argosy.sql.optimizer.system_keys import add_system_keys
from argosy.sql.optimizer.verification.orders import verify_promises
from argosy.sql.optimizer.visitor import Rule
from argosy.sql.planner import effects, plan


def rules(search: Search) -> tuple[Rule, ...]:
    """Return the rules that follow `join_subqueries`, in the order in which they are applied."""
    return (
        fold_constants,  # First, so that the other rules see simplified expressions.
        simplify_outer_joins,
        factor_disjunctions,
        propagate_constants,  # Before pushdown, so that derived predicates are pushed down too.
        push_filters,
        prune_columns,  # Before the search, which must know whether an index has all columns.
        merge_projections,
        partial(choose_methods, search=search),
        postpone_subqueries,
        push_limits,
        partial(materialize_scans, search=search),  # After all rules that expect a scan in its original place.
        prune_columns,  # Again, because the chosen methods may need fewer columns.
        add_system_keys,  # It copies finished parts of the plan.
    )


def choose_methods(root: plan.Node, search: Search) -> plan.Node:
    """Return the cheapest form of a plan."""
    cheapest = search.unordered(root).node
    if search.promises:  # Later rules may prune the fields of these orders.
        verify_promises(cheapest, search.promises)
    return cheapest


def optimize(
    root: plan.Root, init_plans: Sequence[plan.InitPlan], search: Search
) -> tuple[plan.Root, tuple[plan.InitPlan, ...]]:
    """Return the optimized plans of a statement, and of those uncorrelated subqueries that have not become joins."""
    joinable: dict[int, plan.Node] = {}
    join = partial(join_subqueries, uncorrelated=joinable)
    subqueries = []
    for each in init_plans:
        query = apply_rule(each.query, join)
        subqueries.append(replace(each, query=query))
        if each.kind in ("in", "in rows") and isinstance(query, plan.Node) and not effects.has_effect(query):
            joinable[each.position] = query
    root = apply_rule(root, join)
    unused = joinable.keys() - plan.parameters_in((root, *subqueries)) if joinable else ()
    optimized = []
    for each in (each for each in subqueries if each.position not in unused):
        query = reduce(apply_rule, rules(search), each.query)
        optimized.append(replace(each, query=query))
        search.estimator.add_subquery(optimized[-1])
    root = reduce(apply_rule, rules(search), root)
    return root, _still_used(root, optimized) if optimized else ()


def _still_used(root: plan.Root, init_plans: Sequence[plan.InitPlan]) -> tuple[plan.InitPlan, ...]:
    """Drop the subqueries without effects whose uses have been pruned. Each can use only earlier ones."""
    used = plan.parameters_in(root)
    kept = []
    for each in reversed(init_plans):
        if each.position in used or each.kind == "rows" or effects.has_effect(each.query):
            kept.append(each)
            used |= plan.parameters_in(each.query)
    return tuple(reversed(kept))


def apply_rule(root: plan.Root, rule: Rule) -> plan.Root:
    """Apply one rule to a query, or to the source of a write."""
    return replace(root, source=rule(root.source)) if isinstance(root, plan.Write) else rule(root)
