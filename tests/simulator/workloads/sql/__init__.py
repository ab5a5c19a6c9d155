"""The workloads of the SQL front end. They need the `sql` extra, so they are imported on demand.

- `transfers`: transfers between rows, while indexes are built and dropped.
- `keys`: foreign keys and generated keys.
- `schema`: schema changes and loads under concurrent writes.
- `table_watches`: copies of the tables of `schema`, kept by watches.
- `mixed`: rows, jobs, keys and guards in one transaction.
- `advisory`: PostgreSQL's advisory locks.
- `row_locks`: locks of rows and tables, and READ COMMITTED.
- `notifications`: LISTEN and NOTIFY.
- `temporary`: temporary tables.
- `triggers`: functions and triggers that keep a ledger.
- `waiting_code`: stored code that waits for locks while the schema changes.
- `shards`: hash-sharded keys and their conversion.
- `scans`: repeated scans, which the block cache serves.
- `undo`: reads as of a time, and restored copies.
- `connections`: the PostgreSQL sessions of the last nine, which also need the `postgres` extra.
- `watchers`: the copies that `table_watches` and `waiting_code` keep.
"""
