"""Clusters of real processes that follow the manual's checklist for production.

- `checklist` has the certificates, options, users and settings of such a cluster.
- `monitor` scrapes its nodes, and reads their logs and exit statuses.
- `cluster` runs such a cluster on loopback, and shards it. The chaos runs extend it with network namespaces.
"""
