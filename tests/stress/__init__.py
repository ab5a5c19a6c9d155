"""The stress tests: ordinary statements and key-value calls at two sizes, and a load from many connections.

- `statements.sql`: the tables and the statements, each with the growth that its cost may have.
- `cases`: those statements, whose answers come from PostgreSQL, and the key-value calls, whose answers are computed.
- `server`: a node under a memory cap, with measurements of its CPU time, memory and responsiveness.
- `crowd`: the mixed load.
- `memory`: that load and others on nodes with a memory budget.
"""
