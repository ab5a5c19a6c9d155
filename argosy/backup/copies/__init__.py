"""The restore of one table, database or key prefix into a running cluster (docs/internals/transactions.md#past-times).

- `job`: the job, and its choice of the source.
- `removals`: the recent drops, truncations and rewrites that a copy can undo.
- `keys`: the copy of a key prefix.
- `tables`: the copy of a table or a database.
- `search`: the search for another backup, after a copy has found no data.
- `sources`: the two sources, which are the cluster's history and a chain of backups.
"""
