"""Clusters of real processes that follow the manual's checklist for production.

- `checklist` has the certificates, options, users and settings of such a cluster.
- `monitor` scrapes its nodes, and reads their logs and exit statuses.
- `processes` starts nodes and clients so that they end with the test.
- `cluster` runs such a cluster on loopback, and shards it. The chaos runs have their own, in network namespaces.
"""
