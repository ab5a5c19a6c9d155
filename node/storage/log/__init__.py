"""The Raft log store, which keeps the logs and hard states of all groups of a node in `journal/`.

A record first becomes durable in a write-ahead log (WAL). When the WAL is full, a checkpoint merges its records and
moves them into LMDB.

- `store`: the `LogStore` class, its writer thread, and checkpoints.
- `wal`: the WAL file and its recovery after a crash.
- `batch`: the encoding of a WAL record, and the merging of many records.
- `record`: the encoding of a record in LMDB.
- `index`: the in-memory map of each group's log, which decides what can be deleted and what must be copied.
"""
