"""The optimizer's entry point, which applies the rewrite rules in a fixed order."""

from dataclasses import replace
from functools import partial, reduce

from argosy.sql.optimizer.column_pruning import prune_columns
from argosy.sql.optimizer.constant_propagation import propagate_constants
from argosy.sql.optimizer.filter_pushdown import fold_constants, push_filters
from argosy.sql.optimizer.index_selection import select_indexes
from argosy.sql.optimizer.join_selection import select_joins
from argosy.sql.optimizer.joins.disjunctions import factor_disjunctions
from argosy.sql.optimizer.joins.estimates import TableRows
from argosy.sql.optimizer.joins.order import order_joins
from argosy.sql.optimizer.materialization import materialize_scans
from argosy.sql.optimizer.projection_merge import merge_projections
from argosy.sql.optimizer.sort_limit import eliminate_sorts, optimize_min_max, push_limits
from argosy.sql.optimizer.system_keys import add_system_keys
from argosy.sql.optimizer.visitor import Rule
from argosy.sql.planner import plan

# These rules put the conditions in place, which the estimates for the join order rely on.
LOGICAL_RULES: tuple[Rule, ...] = (
    fold_constants,  # First, so that the other rules see simplified expressions.
    factor_disjunctions,
    propagate_constants,  # Before pushdown, so that derived predicates are pushed down too.
    push_filters,  # Before index and join selection, which use the conditions on scans and joins.
    merge_projections,  # Before the rules that look for a scan directly below a projection.
)
PHYSICAL_RULES: tuple[Rule, ...] = (
    optimize_min_max,  # Before index selection, which can then choose an index for the order that it needs.
    select_indexes,  # Before join selection, because a narrowed left scan favors a lookup join.
    select_joins,
    eliminate_sorts,  # Before limit pushdown, so that a limit can reach the scan.
    push_limits,
)


def rules(table_rows: TableRows) -> tuple[Rule, ...]:
    """Return all rules in the order in which they are applied."""
    return (
        *LOGICAL_RULES,
        partial(order_joins, table_rows=table_rows),
        *PHYSICAL_RULES,
        partial(materialize_scans, table_rows=table_rows),  # After all rules that expect a scan in its original place.
        prune_columns,  # Last, because conditions that became spans do not need their columns.
        add_system_keys,  # It copies finished parts of the plan.
    )


def optimize(root: plan.Root, table_rows: TableRows) -> plan.Root:
    """Apply all rules to a plan."""
    return reduce(apply_rule, rules(table_rows), root)


def apply_rule(root: plan.Root, rule: Rule) -> plan.Root:
    """Apply one rule to a query, or to the source of a write."""
    return replace(root, source=rule(root.source)) if isinstance(root, plan.Write) else rule(root)
