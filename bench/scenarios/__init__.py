"""The benchmarks. Each module has a `run` function that produces result rows.

- `kv`: single puts and gets, optionally compared with etcd.
- `ycsb`: the YCSB workloads A to F.
- `bank`: transactions over two ranges, optionally compared with etcd.
- `coordination`: watches, compare-and-set, locks and leases, optionally compared with etcd.
- `overload`: goodput at multiples of the sustainable load.
- `scale`: the cost of a request by cluster size.
- `events`: latency during a split, a replica move, a crash and a join.
- `failover`: the write outage after a leader is killed.
- `idle`: the CPU and memory cost of idle ranges.
- `check`: consistency checks on real nodes.
- `local`: the benchmarks that need no multi-node cluster.
"""
