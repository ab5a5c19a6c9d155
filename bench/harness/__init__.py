"""The processes that a benchmark runs, and the load that it sends to them.

Load comes from a generator that speaks the wire protocol, or from `runner`, which uses the client library as an
application would and therefore needs more CPU. Both verify every reply.

- `cluster`: a cluster of node processes on loopback.
- `admin`: admin requests to a cluster.
- `cpu_cap`: a fixed CPU share for each server.
- `etcd`: an etcd cluster as a baseline, loaded by h2load.
- `postgres`: a temporary PostgreSQL server as a baseline.
- `processes`: CPU and memory accounting from /proc, free ports and cleanup.
- `load_processes`: the start, control and end of load generators that run as child processes.
- `runner`: closed and open loops that run workloads through the client library.
- `compiled_build`: the switch to the mypyc build in a clone.
- `steady`: a continuous load from several processes.
- `wire`: clients and load generators that speak a wire protocol directly.
"""
