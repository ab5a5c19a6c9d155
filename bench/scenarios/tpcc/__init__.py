"""`argosy bench tpcc`: a benchmark that is derived from TPC-C. Its figures are not official TPC-C results.

- `database`: the loading and the checks of a database, on either system.
- `placement`: the division of the tables among the nodes.
- `run`: the comparison with PostgreSQL. `argosy bench scaling` runs the same workload under a CPU cap.
"""
