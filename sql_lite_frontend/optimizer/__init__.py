"""The rule-based optimizer. Each rule rewrites a plan into one that returns the same rows.

    optimizer.py              the order of the rules
    visitor.py                plan traversal shared by the rules
    constant_propagation.py   copies comparisons with constants across the equalities of inner joins
    filter_pushdown.py        folds constants and moves conditions towards the scans
    projection_merge.py       merges stacked projections
    index_selection.py        chooses the index of each scan and turns conditions into spans
    inverted.py               matches conditions with GIN indexes
    implication.py            decides whether a condition implies the predicate of a partial index
    joins/                    takes conditions out of ORs and orders the joins
    join_selection.py         chooses join keys and join methods
    sort_limit.py             optimizes MIN and MAX, removes redundant sorts and pushes down limits
    materialization.py        caches scans inside correlated subqueries
    column_pruning.py         removes unused columns from scans
    system_keys.py            passes the values of keys to the scans of system tables

Rules look only at the plan and, for joins, at estimated table sizes. A plan node holds its inputs in the attributes
listed in `plan.CHILD_ATTRIBUTES`, so every rule can traverse a node type that it does not know and leaves it unchanged.
"""
