"""The optimizer. Rules rewrite a plan into a simpler one, and a search chooses its methods by their estimated cost.

    optimizer.py              the order of the rules and of the search
    visitor.py                plan traversal
    conditions.py             the recognition and the construction of simple conditions
    subqueries.py             turns EXISTS and IN into semi-joins and anti-joins
    outer_joins.py            turns outer joins into inner ones
    disjunctions.py           takes conditions out of ORs
    constant_propagation.py   copies comparisons with constants across the equalities of joins
    filter_pushdown.py        folds constants and moves conditions towards the scans
    column_pruning.py         removes unused columns, subqueries and left joins
    projection_merge.py       lifts and merges projections
    implication.py            decides whether a condition implies the predicate of a partial index
    inverted.py               finds the conditions that a GIN index can serve
    estimates/                estimates rows and costs
    search/                   chooses indexes, the order and the methods of joins, and the places of sorts
    late_subqueries.py        moves subqueries above the joins, filters and limits that do not need them
    limits.py                 passes limits down
    materialization.py        caches scans inside correlated subqueries
    system_keys.py            passes the values of keys to the scans of system tables
    user_keys.py              passes a key or a prefix to the scans of `argosy_keys` and `argosy_mapping`
    subquery_guards.py        skips the subqueries of branches that are not taken
    verification/             checks the fields, types, orders and effects of every plan

docs/internals/sql.md#the-optimizer explains the design.
"""
