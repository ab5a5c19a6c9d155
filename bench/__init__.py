"""Benchmarks that run real Argosy processes on one machine, over loopback, with every commit synced to disk.

    argosy bench suite                                       the main benchmarks in ten minutes, with a report
    argosy bench features                                    each feature beside its peer, the worst ratio first
    argosy bench scaling --peer etcd                         throughput of 1 to 9 nodes with equal CPU shares
    argosy bench kv --connections 64 --inflight 1 --write    autocommit puts to three nodes
    argosy bench kv --write --peer etcd                      the same, alternating with etcd
    argosy bench kv --ycsb A --ycsb E                        YCSB workloads, with every read verified
    argosy bench tpcc --peer postgresql                      derived from TPC-C, alternating with PostgreSQL
    argosy bench compare old.json new.json --fail            changes between two result files that exceed noise
    python -m argosy.bench.demo                              a cluster that loses a node under load

`argosy bench --help` lists all commands.

Nodes, baseline systems and the load share the machine's cores. Each result therefore gives the CPU time per request
next to the throughput, because CPU time depends little on other activity. Argosy and a baseline are measured in
alternating runs (A B A B). Only `argosy bench scaling --connect` covers several machines and TLS. The baselines are
etcd, PostgreSQL, SQLite, LMDB and diskcache.

- `cli`: the entry point and exit codes of `argosy bench`.
- `suite`: the run of all benchmarks, and the HTML report.
- `scenarios`: one module per benchmark, with its command and its section of the report.
- `command`: the options, the output and the columns that they share.
- `plots`: the plots.
- `harness`: node and etcd processes, load generators and CPU accounting.
- `workloads`: client behavior, such as YCSB and bank transfers.
- `results`: result rows, their output and their comparison.
- `demo`: the program behind `make demo`.
"""

if __name__ != "argosy.bench":  # Under a second name, each module would be loaded twice.
    raise ImportError(f"import `argosy.bench`, not `{__name__}`")
