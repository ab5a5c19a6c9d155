"""Evaluation of requests against a range's MVCC data and leader state.

This code is separate from the request classes in `txn/requests/` so that mypyc can compile it. mypyc cannot compile
modules that define msgspec structs.

- `read`: point reads and scans.
- `entry_bytes`: the bounds on the stored values that applying one entry reads.
- `export`: one page of a backup.
- `stored`: the part of a long scan that reads the rows on disk in bulk.
- `values`: scans that return only values.
- `blocks`: such scans, and counts, through the block cache.
- `admission`: the checks that every write passes at its leader.
- `put`: autocommit puts.
- `sorted_writes`: selects the keys of a large one-phase commit or prewrite that need a check.
- `conditional`: conditional puts and adds.
- `adds`: the adds in one-phase commits and prewrites.
- `etcd`: the envelope of etcd values, comparisons, and the write of one such key.
- `intents`: prewrites and intent resolution.
- `pauses`: the delay of commits by the pauses of etcd transactions.
"""
