"""The replicated state machine of a range.

- `state_machine`: `RangeStateMachine`, which checks routing and leadership before it runs a request.
- `requests`: the base classes of range commands and queries.
- `mvcc`: versions, intents, transaction records and rollback records in storage.
- `deleted_spans`: the spans that scans can skip, because all their keys are deleted.
- `observer`: the interface through which watches follow a range's writes.
- `timestamp_cache`: the leader's record of served reads and in-flight writes.
- `split`: the split command, and the queries for a split key.
- `split_finder`: the search for a split key by size or by load.
- `merge`: the commands of a merge.
- `unsafe_recovery`: the command that restarts a range after loss of quorum.
"""
