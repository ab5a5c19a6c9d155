"""The operators that hold rows or generate them. Each continues in temporary files when its memory is used up.

sort.py         ORDER BY
distinct.py     DISTINCT, DISTINCT ON, INTERSECT and EXCEPT
block_join.py   FULL JOIN, and joins whose right side does not fit in memory
lookup_join.py  joins that read their right rows by key
join_fallback.py the switch from too many lookups to a hash join
ordered.py      incremental sort, streaming aggregation and ordered UNION ALL
interleaving.py runs of a correlated subquery that share their round trips
recursion.py    WITH RECURSIVE and generate_series
row_locks.py    FOR UPDATE and its variants
filters.py      WHERE and HAVING
single_rows.py  filters and projections that take advisory locks
alternation.py  the nodes that share a setting or a sequence with later steps
sets.py         set-returning functions and LATERAL
"""
