"""Benchmark workloads, with the same interface as the simulator's: prepare, step, finish and check.

The workloads in `tests/simulator/workloads` look for anomalies on a few contended keys. These use many keys, and do
only the checks that cost the client little.

- `keys`: fixed-width numeric keys.
- `distributions`: the uniform, zipfian and latest key distributions.
- `ycsb`: the workloads A to F of the Yahoo! Cloud Serving Benchmark.
- `transfers`: bank transfers between ranges, with a constant total balance.
- `tpcc`: the schema, transactions and checks of a workload that is derived from TPC-C.
- `events`: a table with a serial key and a time index.
- `spread`: the workloads of the scaling benchmark, which several processes can run at once.
"""
