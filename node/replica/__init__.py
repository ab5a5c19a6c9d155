"""A replica of a Raft group, and the managers that all replicas of a node share.

- `context`: the interface through which replicas use the store.
- `observer`: the interface that reports splits, merges, and changes of leaders and members.
- `replica`: connects a Raft core to a state machine, and tracks requests until they are answered.
- `advance`: persists, sends and applies the work of all scheduled replicas, stage by stage.
- `steady`: replaces the timers of steady leaders with one pass.
- `proposal_batch`: combines several commands into one log entry.
- `follower_reads`: serves reads on a replica that is not the leader.
- `admin`: membership changes, leadership transfers and progress queries.
- `reply_budget`: bounds the memory of unsent replies.
- `lifecycle`: recovers, creates, splits, merges and destroys replicas, and compacts their logs.
- `log_writes`: collects one log record per step, and holds messages until it is synced.
- `snapshots`: sends and installs Raft snapshots.
- `snapshot_pacing`: divides a snapshot into bursts.
- `liveness`: connects the support protocol between nodes to the replicas.
- `timers`: Raft deadlines and the timeouts of parked requests.
- `leader_drain`: transfers leaderships away on a full disk or at shutdown.
"""
