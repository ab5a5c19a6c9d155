"""The scheduler's judgement of nodes. No safety rule depends on it.

- `view`: the record of everything that is known about a node.
- `room`: the disk space of each node, with the moves that are under way.
- `sickness`: the detection of nodes that are much slower than their peers.
- `distance`: the distances between regions, and the best one for the oracle.
- `condition`: the one place that derives from these what a node may do, and why.
"""
