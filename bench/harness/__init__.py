"""The processes that a benchmark runs, and the load that it sends to them.

Load comes from a generator that speaks the wire protocol, or from `runner`, which uses the client library as an
application would and therefore needs more CPU. Both verify every reply.

- `launcher`: the start, logs and cleanup of processes.
- `cluster`: a cluster of node processes on loopback.
- `admin`: admin requests to a cluster.
- `cpu_cap`: a fixed CPU share for each server.
- `etcd`: an etcd cluster as a baseline.
- `postgres`: a temporary PostgreSQL server as a baseline.
- `processes`: CPU and memory accounting from /proc, free ports and cleanup.
- `closed_loop`: the loop of a client, with its latencies.
- `concurrency`: the search for each system's best concurrency.
- `runner`: workloads that check their own history, through the client library in this process.
- `compiled_build`: the switch to the mypyc build in a clone.
- `steady`: load from child processes, continuous or in separate runs.
- `wire`: clients and load generators that speak a wire protocol directly.
"""
