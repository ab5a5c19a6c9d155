"""The parts of a query, which sql_lite_frontend/planner/select.py puts together.

from_clause.py      tables, subqueries and joins
generators.py       recursive queries and generate_series
with_queries.py     WITH queries, which are inlined or evaluated once
windows.py          window functions
aggregates.py       aggregate calls
grouping_sets.py    GROUPING SETS, ROLLUP and CUBE
outputs.py          output columns, DISTINCT, ORDER BY and LIMIT
set_operations.py   VALUES, UNION, INTERSECT and EXCEPT
"""
