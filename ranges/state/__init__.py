"""The replicated state machine of a range.

- `state_machine`: `RangeStateMachine`, which checks routing and leadership before it runs a request.
- `requests`: the base classes of range commands and queries.
- `footprints`: the rows that a request is expected to read.
- `version_rows`: the stored form of a version.
- `endings`: the deletion of all keys of expired leases at once, and the view that shows it.
- `mvcc`: versions, intents, transaction records and rollback records in storage.
- `statistics`: the size, garbage, intents and newest write of a range, which follow its writes.
- `span_cache`: the deleted spans that scans can skip, and the unchanged ones that refreshes can skip.
- `blocks`: the counts and decoded columns that scans leave for later ones, within one budget for the node.
- `observer`: the interface through which watches follow a range's writes.
- `timestamp_cache`: the leader's record of served reads and in-flight writes.
- `owed_reads`: the keys that were read without a timestamp, and still lack their entry in that record.
- `split`: the split command, and the queries for a split key.
- `decided_intents`: the committed intents whose resolution waits for another entry.
- `split_finder`: the search for a split key by size or by load.
- `merge`: the commands of a merge.
- `unsafe_recovery`: the command that restarts a range after loss of quorum.
"""
