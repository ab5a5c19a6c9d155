"""The messages and constants of the placement driver.

- `requests`: base classes of requests, and validation helpers.
- `messages`: timestamps, routes, joining, heartbeats, settings and internal commands.
- `admin`: status queries, and requests to split and move ranges.
- `conditions`: the space and speed of nodes, the rate of snapshots, and the scheduler's history.
- `decommission`: draining, decommissioning and removing nodes.
- `rules`: placement rules, with their plans and reports.
- `lost_ranges`: giving up ranges that have no replica left.
- `merge`: starting and ending merges.
- `access`: users, their roles, and the requests that read and change them.
- `backup`: the marker of an unfinished restore, and the oracle's samples.
- `timeline`: the timestamps of past times.
- `outage`: the queries that any node answers while the placement driver is down.
- `upgrade`: the cluster version, and the versions that nodes support.
- `config`: limits, timeouts and scheduling thresholds.
"""
