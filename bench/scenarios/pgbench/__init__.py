"""`argosy bench pgbench`: PostgreSQL's own benchmark, against Argosy and PostgreSQL.

- `programs`: pgbench and psql as clients of either system, and the check of the balances.
- `cluster`: nodes that serve PostgreSQL's protocol.
- `placement`: the ranges of the tables.
- `run`: the command, the alternating runs and their rows.
"""
