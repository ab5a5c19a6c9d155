"""The state machine of the placement driver.

- `state_machine`: `ClusterCatalog`, which applies commands and answers queries.
- `leader_state`: node liveness and other state that only the leader keeps.
- `access`: the stored users and roles.
- `rules`: the stored placement rules.
- `restore`: the marker of an unfinished restore, and its jump of the oracle.
- `versions`: the cluster version, and the rules by which it rises.
- `heartbeats`: extraction of descriptors and range statistics from node heartbeats.
- `timeline`: the mapping from past times to timestamps.
- `timestamp_oracle`: the timestamp window, and the samples that serve stale reads.
- `wall_clock`: the detection of steps of the wall clock.
"""
