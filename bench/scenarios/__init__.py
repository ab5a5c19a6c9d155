"""The benchmarks. Each is a module, or a package with a module `run`.

That module defines the command, which `bench/cli.py` lists, and the report's `SECTION`, which `bench/suite/sections.py`
lists. Checks of Argosy itself belong in `tests/perf/`, and the comparison of one feature with a peer in `features`.

- `kv`: single puts and gets, optionally compared with etcd.
- `ycsb`: the YCSB workloads A to F, which the command of `kv` runs.
- `bank`: transactions over two ranges, optionally compared with etcd.
- `etcd`: puts and gets through the etcd gateway, optionally compared with etcd.
- `embedded`: an embedded database, compared with SQLite and LMDB.
- `features`: each feature through each interface, compared with its natural peer.
- `pgbench`: PostgreSQL's benchmark, compared with PostgreSQL.
- `tpcc`: a benchmark that is derived from TPC-C, optionally compared with PostgreSQL.
- `tpch`: analytical queries, compared with SQLite.
- `scaling`: throughput by cluster size.
- `planes`: the requests to the ranges and to the placement driver, and outages of the latter.
- `elasticity`: throughput over time while nodes join.
- `simulated`: the work per node in large simulated clusters.
- `failover`: the outage after a leader is killed.
"""
