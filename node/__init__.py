"""The node layer: Raft groups, storage, networking and the event loop of one process.

This layer replicates an ordered map of bytes, divided into spans. It does not interpret keys or values; the range and
transaction layers do, through the `StateMachine` protocol.

    driver (trio, blocking, simulator)      owns the sockets, the disk and the clock
       │ events ▲ effects
     Store ───── Dispatcher                 routes a request to a service or a replica
       │
     Replica ─── Raft core  ◀──▶ the group's replicas on other nodes
       │  └───── StateMachine               evaluates and applies requests
     LogStore: one synced record per step for all groups
     StateStore: applied rows, written by a child process

Design rules:

1. All logic is free of I/O: `Store.step(now, events)` returns `Effects` (node/protocol/events.py lists both).
2. A write is acknowledged only after a majority of the voters have synced it to their log stores.
3. A replica applies an entry only after its own log store holds it. Rows become durable atomically with their applied
   index.
4. All time comes from one injected clock. Liveness is tracked between nodes, not between replicas
   (node/liveness/support.py has the rules for leases and quiescence).
5. A received frame is validated completely before any part of it takes effect (node/raftstore/inbox.py).

Packages:

- `base`: constants, errors, encoding, coroutines and operating system helpers.
- `raft`: the Raft algorithm.
- `protocol`: messages, events, and the interfaces to drivers and state machines.
- `liveness`: the support protocol between nodes, on which leases rest.
- `transport`: connections, frames and TLS.
- `storage`: the data directory, the log store and the state store.
- `replica`: one replica, and the managers that a node's replicas share.
- `admission`: limits on client requests, and on writes to nearly full disks.
- `waves`: the batching of a saturated node's writes across its groups.
- `raftstore`: the store, which steps all replicas. Start reading at node/raftstore/store.py.
- `drivers`: the event loop, and its trio, asyncio and blocking drivers.

Liveness support is not persisted, and a node has one event loop. To use more cores, run several nodes on a machine and
give them the same `host` label, which keeps the replicas of a range on different machines.
"""

if __name__ != "argosy.node":  # Under a second name, each module would be loaded twice.
    raise ImportError(f"import `argosy.node`, not `{__name__}`")
