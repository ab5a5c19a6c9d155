"""The transaction layer: strictly serializable transactions over keys in any number of ranges.

A transaction reads a snapshot at its `start_ts` and buffers its writes in the client. If all writes are in one range,
one log entry commits them. Otherwise a coordinator prewrites intents to all ranges in parallel. That alone commits the
transaction if its reads cannot have changed; if they can, the coordinator refreshes the read set at `commit_ts` and
writes a transaction record. Any reader or writer that meets an abandoned intent can resolve it. Timestamps come from
the placement driver, so no rule compares two clocks.

`docs/internals/transactions.md` defines the terms, states the numbered rules that comments cite (O, L, R, C, K, F,
X, U, Q and M), and argues their correctness.

- `client`: transactions, autocommit operations and the I/O-free cluster client.
- `coordinator`: two-phase commit and intent resolution.
- `contention`: the queues in which transactions wait for their turn on a contended key.
- `requests`: the commands and queries that a range executes.
- `evaluation`: the hot paths of those requests, in modules that mypyc can compile.
- `protocol`: replies, errors, limits and validation shared by the other packages.
- `watch`: ordered streams of the changes in a span.
- `leases`: leases with a time to live, and the keys that are deleted with them.
- `sequences`: the values of SQL sequences, which a range's leader hands out.
- `recipes`: locks, elections, semaphores, barriers, queues and the service registry.
- `etcd`: the keys, revisions, watches, leases and locks of etcd's API.
- `activity`: the requests that list and stop the sessions of gateways, and read their statistics.
- `tracing`: the traces of a program's operations.
- `access`: the enforcement of roles, changes to users, and passwords.
- `size_limits`: the sizes of SQL databases, and their limits.
- `placement`: the prefixes, databases and tables that placement rules name.
- `gc`: garbage collection of old versions and of dropped tables.
- `sql_catalog`: the databases, tables and indexes, as far as nodes must know them.
"""

if __name__ != "argosy.txn":  # Under a second name, each module would be loaded twice.
    raise ImportError(f"import `argosy.txn`, not `{__name__}`")
