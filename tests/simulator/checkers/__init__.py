"""Checkers that decide whether the history observed by clients is legal.

Their input is the `Operation` of argosy/testing/checkers/history.py.

linearizability.py       linearizability of single keys
serializability.py       strict serializability of list-append transactions
dependency_graph.py      dependency cycles between transactions, and their anomaly names
snapshot_invariants.py   invariants of every snapshot of the `bank` and `cycle` workloads
sets_counters.py         grow-only sets and counters
versions.py              reported outcomes and versions, compared with what was read
adds.py                  adds in transactions, replayed as reads and writes on the applied versions
expiry.py                the serial order of writes that set, keep and remove leases, and of expiries
ttl_leases.py            expiry of TTL leases, and the deletion of their keys
watches.py               the changes that watches report, compared with the applied versions
table_watches.py         the copies that table watches lead to, compared with the applied versions
etcd.py                  etcd revisions, responses and events, compared with the applied versions
locks.py                 mutual exclusion, order and fencing of locks, and the groups at a barrier
advisory_locks.py        mutual exclusion and fencing of PostgreSQL's advisory locks
queues.py                consumption of queue items, and the order of unique ids
sql_ledger.py            consistency of the tables of the `sql` workload
sql_indexes.py           consistency of SQL indexes with their tables
"""
