"""The workloads of the SQL front end. They need the `sql` extra, so they are imported on demand.

- `transfers`: transfers between rows, while indexes are built and dropped.
- `keys`: foreign keys and generated keys.
- `schema`: schema changes and loads under concurrent writes.
- `advisory`: PostgreSQL's advisory locks.
- `row_locks`: locks of rows and tables, and READ COMMITTED.
- `notifications`: LISTEN and NOTIFY.
- `connections`: the PostgreSQL sessions of the last three, which also need the `postgres` extra.
"""
