"""The client side of transactions, written as I/O-free coroutines that run in clients and on nodes.

- `database`: `KvDatabase`, with autocommit operations, snapshots and bulk loading.
- `dropped_spans`: stops the late writers of a dropped table.
- `range_delete`: deletion of a span, in one transaction or in batches.
- `transaction`: `KvTransaction`, the operations of one attempt on one keyspace.
- `attempt`: an attempt's phase, snapshot, read set and write buffer.
- `context`: the hooks through which higher packages extend a connection and its transactions.
- `savepoint`: the undo log of the write buffer.
- `spill`: the temporary file and the spans of a large transaction.
- `keyspace`: key prefixes, and the size limits of keys and values.
- `commit`: commits, single-key writes and unknown outcomes.
- `errors`: the errors that replies lead to.
- `locks`: the locks that a transaction waits for, renews and releases.
- `revalidation`: moves to a newer snapshot.
- `retries`: the retry loop of aborted transactions, and its turns on contended keys.
- `reads`: snapshot timestamps, follower reads, and scans that read ahead.
- `sampling`: random samples of a span.
- `timestamps`: the request for a fresh timestamp.
- `admin`: admin requests to the placement driver.
- `cluster_version`: the query for the cluster version, which gates new stored bytes.
- `codec_records`: the description of a mapping or a queue, and its rows.
- `interception`: wraps a coroutine to see or replace all its requests.
- `connection`: the I/O-free connection to a cluster.
"""
