"""The benchmarks. Each module has a `run` function that produces result rows.

- `features`: each feature through each interface, compared with its natural peer.
- `kv`: single puts and gets, optionally compared with etcd.
- `ycsb`: the YCSB workloads A to F.
- `bank`: transactions over two ranges, optionally compared with etcd.
- `coordination`: watches, compare-and-set, locks, leases and the etcd gateway, optionally compared with etcd.
- `pgbench`: PostgreSQL's benchmark, compared with PostgreSQL.
- `tpcc`: a benchmark that is derived from TPC-C, optionally compared with PostgreSQL.
- `sql_bulk`: statements on a whole table, compared with PostgreSQL.
- `neighbours`: a quiet application beside the work of a busy one.
- `cost`: the calls, requests, log entries and syncs of single operations.
- `contention`: many clients that increment one counter.
- `bulk`: bulk loading, scans and repair, optionally compared with another release.
- `large`: costs that must not grow with the size or the age of a database.
- `metrics`: the cost of scraping every node's metrics.
- `endurance`: rate, memory and disk use over many retention periods.
- `idle`: the CPU and memory cost of idle ranges.
- `local`: the benchmarks that need no multi-node cluster.
- `scaling`: throughput and cost by cluster size.
- `planes`: the requests to the ranges and to the placement driver, and outages of the latter.
- `resilience`: behavior under faults, cluster changes and overload.
"""
