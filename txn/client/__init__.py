"""The client side of transactions, written as I/O-free coroutines that run in clients and on nodes.

- `database`: `KvDatabase`, with autocommit operations, snapshots, retries and bulk loading.
- `transaction`: `KvTransaction`, with its read set, write buffer and savepoints.
- `committer`: one-phase and two-phase commit, and the mapping from replies to outcomes.
- `keyspace`: key prefixes, and the size limits of keys and values.
- `snapshot_time`: the choice of a snapshot's timestamp.
- `replica_selector`: follower reads from the nearest replica.
- `client`: `Client`, which turns the requests of coroutines into frames on connections.
- `flow_control`: the per-node window of requests in flight.
"""
