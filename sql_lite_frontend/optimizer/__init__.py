"""The planner's rules, each from a plan to a plan with the same rows (sql_lite_frontend/optimizer/optimizer.py has their order).

    projections.py   merge_projections
    conditions.py    fold_constants, push_filters
    equals.py        spread_values
    spans.py         choose_spans
    joins.py         choose_joins
    orders.py        find_extremes, drop_sorts, push_limits
    keeping.py       keep_tables
    columns.py       choose_columns

A rule looks at the plan alone: there are no statistics. A node of sql_lite_frontend/planner/plan.py holds its sources in the
attributes that `plan.SOURCES` names: so every rule walks through it, and leaves it as it is unless it is told more.
Read next: sql_lite_frontend/optimizer/visitor.py.
"""
