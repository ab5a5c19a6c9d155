"""The restore of one table, database or key prefix into a running cluster (docs/internals/transactions.md#past-times).

- `job`: the job, its choice of the source, and the search for another backup if it finds no data.
- `removals`: the recent drops, truncations and rewrites that a copy can undo.
- `keys`: the copy of a key prefix.
- `tables`: the copy of a table or a database.
- `sources`: the two sources, which are the cluster's history and a chain of backups.
"""
