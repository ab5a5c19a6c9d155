"""The routing and prefetching of a transaction's reads.

- `snapshot_time`: the choice of a snapshot's timestamp.
- `past`: snapshots as of a time.
- `replica_selector`: follower reads from the nearest replica.
- `read_ahead`: the pages of a long scan that are fetched early, from several ranges at once.
- `activity`: notices the work that lasts long enough to need a hold.
- `holds`: the holds that keep the snapshots of active work readable.
- `pinned`: a key that rarely changes, and that most snapshots therefore need not read.
- `earlier_writes`: the write buffer as it was at a savepoint.
- `position`: an earlier state of the read set.
- `spans`: the first pages of many spans, with one request for each range.
- `count`: the count of a span, in several ranges at once.
- `compute`: a program over the values of a span, in several ranges at once.
- `metering`: counts of the keys and round trips of reads.
"""
