"""The public objects for coordination between processes.

- `watch`: `Watch` and `AsyncWatch`.
- `table_watch`: `TableWatch` and `AsyncTableWatch`.
- `leases`: `Lease` and `AsyncLease`, and the writes of keys with a lease or a TTL.
- `recipes/`: locks, elections, semaphores, barriers, queues and the service registry.
"""
