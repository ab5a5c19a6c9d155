"""Locks, elections, semaphores, barriers, queues, ids and the service registry, as I/O-free coroutines.

The recipes run in the client, on transactions, leases and watches. A node knows nothing about them.
`docs/internals/coordination.md#recipes` states the rules that comments cite (D1 to D8).

- `lock`: `Contender`, one wait for a lock, a leadership or a permit, and the time for which it is held.
- `guard`: the check that fences a transaction with a lock or a claim.
- `election`: the current leader of an election.
- `barrier`: `Arrival`, one wait at a barrier.
- `queue`: `KvQueue`, and `Claim` for an item that was taken.
- `queue_inspection`: lists queues and their items, and moves items between queues.
- `backlog`: a client's copy of the front of a queue, from which consumers choose items.
- `registry`: service instances and their health.
- `entry`: a row that lives as long as a lease, and is removed whatever happens to its caller.
- `view`: a copy of a few rows that follows their changes.
- `client`: the state that the recipes of one client share, and `next_id`.
- `names`: the keys of the recipes, and the limits of their arguments.
- `deadline`: the end of a wait.
"""
