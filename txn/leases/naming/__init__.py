"""The work on keys whose versions name their leases (rules E12 and E14).

- `batches`: the commands that delete many attached keys in their range.
- `pages`: the query for the attachment rows of a sweep.
- `sweep`: the pass that sends those commands for a window lease.
- `ending`: the deletion of any number of expired keys by an open.
"""
