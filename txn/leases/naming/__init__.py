"""The work on keys whose versions name their leases (rules E12 to E14).

- `batches`: the commands that delete or name many attached keys in their range.
- `conversion`: the task that names the keys of earlier releases.
- `earlier_clients`: the backups and the large transactions of clients that know no names.
- `ending`: the deletion of any number of expired keys by an open.
"""
