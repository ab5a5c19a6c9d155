"""The placement driver: cluster metadata, the timestamp oracle and the scheduler.

The placement driver is Raft group 0. Its state machine, `ClusterCatalog`, stores nodes, range descriptors, id counters
and cluster settings as plain rows, without versions or transactions. Every node sends its leader a heartbeat twice a
second. From these the leader maintains a `ClusterView`. Once a second the scheduler derives operators from that view,
and the controller executes them by sending commands to the leaders of the ranges.

- `protocol`: messages and constants.
- `metadata`: the durable contents of the catalog, and the rules for changing them.
- `catalog`: the state machine, its leader-only state, and the timestamp oracle.
- `scheduler`: the cluster view and the scheduling rules, free of I/O.
- `controller`: execution of operators and admin requests, and each node's heartbeat sender.
- `recovery`: offline recovery from loss of quorum, and the choice of replicas to quarantine.

See `docs/internals/placement.md` for the design, its invariants and its limits.
"""
