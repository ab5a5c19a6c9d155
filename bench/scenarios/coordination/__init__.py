"""`argosy bench coordination`: watches, compare-and-set, locks and idle leases, optionally compared with etcd.

- `sessions`: the same few operations on Argosy and on etcd.
- `loads`: the measured loads, written once against those operations.
- `run`: starts the clusters, alternates the runs, and builds the result rows.
- `etcd_api`: `argosy bench etcd`, which sends puts and gets through etcd's API to both systems.
"""
