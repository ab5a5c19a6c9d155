"""`python -m tests.perf cost`: the work of single operations, which the simulator makes exact.

- `run`: the result rows.
- `operations`: the operations, and the data that they need.
- `bulk`: CREATE INDEX and DELETE on a larger table.
- `sql_client`: a PostgreSQL client that is joined to the gateway's protocol code without a socket.
- `load`: three simulated nodes with concurrent clients, and the mean calls of their operations.
- `sharded`: the same nodes with a range for each table and index, and the round trips of one client.
- `embedded`: the calls of an embedded database, and the modules that it loads.
- `meter`: a simulated node and client, and the counts of their work.
- `calls`: the count of Python calls.
"""
