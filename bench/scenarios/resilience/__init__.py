"""Benchmarks of a cluster under faults, changes and overload.

- `overload`: goodput at multiples of the sustainable load.
- `events`: latency during a split, a replica move, a crash and a join.
- `slow_disk`: latency after a leader's disk has become slow, beside etcd.
- `failover`: the write outage after a leader is killed.
- `many_ranges`: the time for a kill, a restart and a join with many ranges.
- `check`: consistency checks on real nodes.
"""
