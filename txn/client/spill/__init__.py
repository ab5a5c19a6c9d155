"""The part of a large transaction that does not fit into the client's memory.

- `runs`: sorted runs of writes in a temporary file, and their merged view.
- `writes`: the write buffer that continues in such runs, and its savepoints.
- `reads`: the point reads that continue in such runs.
- `spans`: the spans that stand in for many keys.
"""
