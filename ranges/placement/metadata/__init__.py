"""The durable contents of the cluster catalog, and the deterministic rules for changing them.

- `format`: the keys and values of the catalog's rows.
- `range_index`: the in-memory index of range descriptors.
- `node_states`: the transitions of a node record.
- `merges`: pending merges, and the groups that were merged away.
- `unsafe_recovery`: the command that resets the catalog after loss of quorum.
"""
