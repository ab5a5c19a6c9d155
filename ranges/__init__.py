"""The range layer: key routing, MVCC storage, splits and merges, and the placement driver.

The key space is divided into ranges. Each range is one Raft group of the node layer, and its state machine,
`RangeStateMachine`, holds the versions, intents, transaction records and rollback records of its keys. This layer knows
where a key lives, how its rows are encoded, and how a range is split, merged and moved. Replication belongs to `node/`,
and the commit protocol to `txn/`.

Ranges never overlap and together cover all keys. A range's own Raft log is authoritative for its span and replicas; the
cluster catalog and the range caches hold copies that may be stale. Each request carries the range version that it was
routed by, so that the range can reject a misrouted request and return newer descriptors.

- `base`: key encoding, timestamps, descriptors, common replies and constants.
- `state`: the state machine of a range, with MVCC storage, the timestamp cache, splits and merges.
- `routing`: the range cache, and the router that finds a range's leader and retries.
- `placement`: the placement driver, which holds cluster metadata, allocates timestamps and schedules changes.

See `docs/internals/placement.md` for the design and its invariants. Rules cited by letter and number, such as M1 and
L2, are defined in `docs/internals/transactions.md`.
"""

if __name__ != "argosy.ranges":  # Under a second name, each module would be loaded twice.
    raise ImportError(f"import `argosy.ranges`, not `{__name__}`")
