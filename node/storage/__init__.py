"""The durable storage of a node. docs/internals/formats.md#the-data-directory describes the files and their formats.

- `disk`: the data directory, free space, and the opening and checking of LMDB files.
- `log`: the Raft log store, which holds the logs of all groups.
- `state`: the state store, which holds the applied rows and the replica states.
- `integrity`: inspection, repair and upgrade of a state store before a start.
- `compaction`: rewrites a stopped node's files without their free space.
- `recovery`: reads and rewrites a stopped node's data directory for loss-of-quorum recovery.
"""
