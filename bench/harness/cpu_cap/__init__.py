"""A fixed CPU share for each server, so that a cluster on one machine gains CPU with every node. It needs no root.

- `cap`: `CpuCap`, which benchmarks use.
- `limiter`: the process that pauses and resumes the servers.
"""
