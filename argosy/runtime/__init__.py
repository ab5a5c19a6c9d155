"""The code behind `argosy.open` and `argosy.connect`, which joins the I/O-free layers to real sockets and disks.

- `entry`: `open` and `connect`.
- `handles`: the database that they return, and its lifetime.
- `shared`: a data directory that several processes use at once.
- `offline`: restore into a new data directory, and compaction of a stopped one.
- `attach`: access to the node that already runs on a data directory.
- `embedded`: the synchronous API over a node in the caller's process.
- `direct_reads`: the read of one key by such a caller, without a request.
- `remote`: a client's connection to a cluster, and the synchronous API over it.
- `closing`: the last work of a sync database before its driver stops.
- `seeds`: the check that all of a client's addresses lead to one cluster.
- `local_node`: startup and shutdown of a node in this process.
- `legacy/`: the start on a directory of an old release.
- `housekeeping`: the work of an embedded node when it opens and closes.
- `read_only`: the refusal of writes to a read-only directory.
- `wiring`: assembly of a node's store, state machines and background tasks.
- `services`: the handlers of a node's service requests.
- `preload`: the loading of what is imported lazily.
- `addresses`: the addresses of other nodes that a node stores.
- `memory`: the memory budget of a node.
- `monitoring`: a node's answers to the queries for its metrics and health.
- `postgres_defaults`: the cluster setting of that name.
- `sql_target`: the SQL database and the dialect of the shell or a DB-API connection.
- `join`: the request by which a new node joins a cluster.
- `init_request`: the request of `argosy init`, and the check that no cluster exists yet.
- `async_entry`: the entry points of the async API, which choose between asyncio and trio.
- `aio`: the async API over an embedded node or a connection.
"""
