"""Where and when a transaction's reads are sent.

- `snapshot_time`: the choice of a snapshot's timestamp.
- `replica_selector`: follower reads from the nearest replica.
"""
