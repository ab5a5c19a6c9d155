"""The commands and queries that a range executes for transactions.

A command is admitted on the leader (`admit`), which chooses its timestamps and registers its in-flight writes. Every
replica then applies it from the log (`apply`), and the leader unregisters the writes (`release`). A query is answered
in one step (`read`). `check` validates a message when it is decoded.

- `shapes`: the base classes for requests on one key, several keys or a span.
- `read`: point reads, scans, refreshes and status queries.
- `get`: autocommit reads, which need no timestamp.
- `count`: counts of the keys in a span.
- `sample`: random blocks of a span, and their values.
- `spans`: the first pages of many spans.
- `skipped`: the number of old versions and deleted keys in a span.
- `compute`: programs over the values of a span.
- `versioned`: reads that also return versions.
- `check`: whether locked keys have changed.
- `pin`: a read that also proves a key's value at later timestamps.
- `export`: the versions that a backup copies.
- `follower_read`: reads that any replica may serve.
- `put`: autocommit puts and deletes.
- `conditional`: conditional puts and adds.
- `etcd`: the write of one key of the etcd key space.
- `write`: one-phase commits and prewrites.
- `locked_commit`: the one-phase commit that also checks locked keys and releases their locks.
- `resolve`: rollback records, transaction records and intent resolution.
- `large`: the steps of a large transaction, pushes and heartbeats.
- `gc`: the steps of garbage collection.
- `clear`: the removal of a dropped span.
"""
