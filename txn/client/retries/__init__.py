"""The retries of aborted transactions.

- `loop`: the attempts of one `run` call, with their priority, backoff and deadline.
- `turns`: the turns that those attempts take on contended keys (`txn/contention/`).
- `pauses`: the delay of other writers in the spans of an etcd transaction.
- `explaining`: the line that has read the key of a conflict, and the rival that has written it.
- `hints`: the keys that a connection has recently found contended.
"""
