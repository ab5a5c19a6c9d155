"""Recovery from lost quorums and damaged replicas, computed from the contents of data directories.

- `collect`: a summary of the replicas on a stopped node.
- `plan`: the log rewrites that restart a cluster after loss of quorum.
- `quarantine`: the replicas that a node must give up when stored rows are damaged.
"""
