"""The queues in which transactions wait for their turn on a contended key (rules Q1 to Q5).

The queues are advisory. They decide when a transaction runs, never whether it may commit. The client's side is in
`txn/client/retries/`.

- `messages`: the requests and replies, and their limits.
- `key_queue`: the queue of one key.
- `service`: a node's queues, and the requests that wait in them.
- `endpoint`: the registration of that service, which loads it on first use.
- `ranking`: a node's most contended keys.
"""
