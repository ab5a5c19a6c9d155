"""`argosy bench scaling`: throughput by cluster size.

- `run`: the command and its section.
- `throughput`: throughput by cluster size, with a fixed CPU share per node, beside etcd.
- `sql`: its SQL workloads.
- `existing`: its other workloads on a cluster that is already running.
- `measurement`: the parameters and result rows of those three.
- `saturation`: the check that the machine has room for them.
- `summary`: their tables for a terminal, and the closing sentence.
- `realistic`: the settings and the further figures of a cluster that places its own ranges.
- `placement`: an even placement of replicas and leaders.
- `duration`: the estimate of the time that remains.
"""
