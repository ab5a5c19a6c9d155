"""Checks of the nodes' internal state. They detect bugs that client histories reveal rarely or never.

    preconditions.py       a replica acts only when the protocol's preconditions hold
    queue_bounds.py        every container in a node is bounded, and empties when the node is idle
    step_bytes.py          a step reads a bounded number of bytes of stored values
    watch_replies.py       no version appears at or below a resolved timestamp, and closed watches are freed
    turns.py               queues on contended keys serve the oldest first, make progress and are bounded
    promises.py            no write passes a lock, waiters keep their order, and a write waits for one turn at most
    relays.py              relayed timestamps are fresh and unique
    rules.py               no replica is requested against a placement rule, and the rules come to be met
    waves.py               waves hold back replies and entries only for a bounded time
    spread.py              replicas come to be spread over the zones, and leaders to be in the preferred one
    rest.py                scheduling comes to rest
    convergence.py         after the faults end, writes succeed, replicas catch up and garbage is collected

The checks of Raft's safety, durability and leases are in argosy/testing/sim, because users' clusters have them too. So
is the MVCC reference model, which the simulated disks feed.
"""
