"""The public objects for coordination between processes. Each module is imported when its feature is first used.

- `watch`: `Watch` and `AsyncWatch`.
- `table_watch`: `TableWatch` and `AsyncTableWatch`.
- `leases`: `Lease` and `AsyncLease`, and the writes of keys with a lease or a TTL.
- `recipes/`: locks, elections, semaphores, barriers, queues and the service registry.
"""
