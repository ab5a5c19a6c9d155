"""Leases with a time to live (TTL), and the keys that are deleted with them.

These are the leases of applications. They are unrelated to the leader leases in `node/raft/lease.py`, apart from
relying on them as every read does. `docs/internals/collection-and-expiry.md` states the rules that comments cite
(E1 to E18).

- `records`: the stored rows, and the limits.
- `window_ids`: the ids of the leases that keys with a TTL share.
- `table`: the deadlines in the memory of a range's leader.
- `checkpoints`: the stored deadlines, and the clocks that they count on.
- `requests`: the commands and queries that grant, renew, inspect and expire leases.
- `reaper`: the leader's task that expires leases and cleans up after them.
- `pacer`: the queues in which cleanups start.
- `cleanup`: the transactions that find and delete attached keys.
- `naming/`: the batches that ranges delete, and the endings of an open.
- `client`: `LeaseClient`, a connection's entry point.
- `renewal`: `KvLease`, and the keep-alives in the background.
- `attachments`: the writes of keys with a lease or a TTL.
- `keeping`: the writes that keep those of a key, and its remaining time.
- `legacy/`: the search and the conversion for the keys of old releases.
"""
