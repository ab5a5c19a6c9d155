"""The memory budget of `argosy start --memory`.

- `limits`: the memory that the system grants to this process.
- `budget`: the division of a budget among the processes of a node.
- `timestamp_caches`: the limit on the timestamp caches of all ranges together.
"""
