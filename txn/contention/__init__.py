"""The locks on keys and prefixes (rules N1 to N6, N10, N15, N18), and the turns on contended keys (rules Q1 to Q7).

A *turn* is a short lock that a retried transaction takes before its next attempt, so that the attempts on a contended
key run one after the other.

All live in one table in a node's memory. They decide when a transaction runs, never whether it may commit. The
client's side is in `txn/client/locks/` and `txn/client/retries/`.

- `modes`: the modes of locks, and their conflicts.
- `messages`, `lock_messages`: the requests and replies for turns and for locks, and their limits.
- `packed_keys`: the pages in which an owner holds many keys.
- `room`: the memory for locks, and each user's share.
- `ranks`: the numbers that order the waiters for a key.
- `records`: the owners, waiters and queues of the lock table.
- `lock_table`: the holders and waiters of each key.
- `range_gate`: the delay of a range's commits by that table.
- `handover`: the passing of locks to a range's new leader.
- `discovery`: how a node that has started later learns that the cluster uses locks.
- `wait_graph`: the detection of deadlocks.
- `service`: the handlers of all requests.
- `endpoint`: the registration of that service, which starts it on first use.
- `rivals`: the clients behind recent writes.
- `ranking`: a node's most contended keys.
"""
