"""The coroutines of the placement driver, which act on the cluster by sending requests.

- `controller`: the scheduling loop and the execution of operators.
- `vitals`: the disk space and delays that heartbeats report.
- `history`: the recent operators and their reasons.
- `new_storage`: the immediate split and move of a span that a rule has gained.
- `pacing`: the pauses between scheduling rounds and between polls.
- `leader_context`: sending of requests on behalf of one leadership term.
- `admin`: validation of admin requests to split, merge and move ranges.
- `repeats`: recognition of admin requests that a client has sent again.
- `rules`: the plans and the list of placement rules.
- `merge`: the steps of a merge.
- `decommission`: drain and decommission requests, and the removal of empty nodes.
- `lost_ranges`: the replacement of ranges that have no replica left.
- `consistency_check`: verification and comparison of a group's replicas.
- `heartbeat_sender`: the heartbeat loop, which runs on every node.
- `timestamp_relay`: the service by which a node fetches timestamps for others.
- `outage`: a node's answers while the placement driver is down.
- `load_meter`: a node's measurement of its own load.
"""
