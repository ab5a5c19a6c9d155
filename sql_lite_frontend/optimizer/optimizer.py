"""The planner: named rules, applied in a stated order, each from a plan to a plan with the same rows.

Owns the order of the rules, which are in sql_lite_frontend/rules. There are no statistics: what a rule chooses depends
on the statement and the keys alone, so the same text has the same plan. Does not own the literal plan
(sql_lite_frontend/planner/select.py) nor its execution (sql_lite_frontend/executor/operators.py). Read next:
sql_lite_frontend/optimizer/__init__.py.
"""

from typing import Any

from argosy.sql.optimizer.column_pruning import prune_columns
from argosy.sql.optimizer.constant_propagation import propagate_constants
from argosy.sql.optimizer.filter_pushdown import fold_constants, push_filters
from argosy.sql.optimizer.index_selection import select_indexes
from argosy.sql.optimizer.join_selection import select_joins
from argosy.sql.optimizer.materialization import materialize_scans
from argosy.sql.optimizer.projection_merge import merge_projections
from argosy.sql.optimizer.sort_limit import eliminate_sorts, optimize_min_max, push_limits
from argosy.sql.optimizer.visitor import Rule

RULES: tuple[Rule, ...] = (
    fold_constants,  # first: what the others look at is then as plain as it can be
    propagate_constants,  # before filters go down, so that what is new goes with them
    push_filters,  # before spans and joins, which look at conditions where they have arrived
    merge_projections,  # conditions have gone through; what follows looks for the scan below a projection
    optimize_min_max,  # before spans, which may choose an index for the order that this wants
    select_indexes,  # before joins: a lookup is for a left side that is a part of a table
    select_joins,
    eliminate_sorts,  # before limits: a limit goes through where no sort is left
    push_limits,
    materialize_scans,  # after all that looks for a scan where it stands
    prune_columns,  # last: conditions that became spans need their columns no more
)


def optimize(root: Any) -> Any:
    """The plan after all rules."""
    for rule in RULES:
        root = rule(root)
    return root
