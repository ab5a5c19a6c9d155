"""`argosy bench pgbench`: PostgreSQL's own benchmark, against one Argosy node and one PostgreSQL server.

- `programs`: pgbench and psql as clients of either system, and the check of the balances.
- `cluster`: nodes that serve PostgreSQL's protocol.
- `run`: the alternating runs and their rows.
"""
