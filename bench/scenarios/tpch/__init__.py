"""`argosy bench tpch`: analytical queries modelled on TPC-H, compared with SQLite.

- `data`: the schema and a generator of its rows.
- `queries`: the 22 queries.
- `run`: the command, which loads both databases, checks that the results agree, and measures CPU time.

This is not the official benchmark, and its figures are not comparable with published TPC-H results.
"""
