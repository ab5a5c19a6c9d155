"""The operators that hold rows or generate them. Each continues in temporary files when its memory is used up.

sort.py         ORDER BY
distinct.py     DISTINCT, DISTINCT ON, INTERSECT and EXCEPT
block_join.py   FULL JOIN, and joins whose right side does not fit in memory
recursion.py    WITH RECURSIVE and generate_series
row_locks.py    FOR UPDATE and its variants
single_rows.py  filters and projections that take advisory locks
sets.py         set-returning functions and LATERAL
"""
