"""The client side of transactions, written as I/O-free coroutines that run in clients and on nodes.

- `database`: `KvDatabase`, with autocommit operations, snapshots, retries and bulk loading.
- `autocommit`: the retries of single-key writes, conditional puts and adds.
- `outcome`: the lookup of an unknown outcome from its ticket.
- `range_delete`: deletion of a span, in one transaction or in batches.
- `transaction`: `KvTransaction`, the operations of one attempt on one keyspace.
- `txn_state`: an attempt's timestamps, read set and write buffer, and the queries that read its snapshot.
- `context`: the hooks through which higher packages extend a connection and its transactions.
- `savepoint`: the undo log of the write buffer.
- `committer`: one-phase and two-phase commit, and the mapping from replies to outcomes.
- `keyspace`: key prefixes, and the size limits of keys and values.
- `snapshot_time`: the choice of a snapshot's timestamp.
- `replica_selector`: follower reads from the nearest replica.
- `client`: `Client`, which turns the requests of coroutines into frames on connections.
- `flow_control`: the per-node window of requests in flight.
"""
