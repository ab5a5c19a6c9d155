"""Backup and restore. docs/reference/backups.md is the manual, and docs/internals/formats.md#backups has the format.

A backup reads each range's versions with `txn/requests/export.py`, under a hold from `txn/gc/holds.py`. A restore is an
ordinary bulk load. `argosy/api/backup_methods.py` and `argosy/runtime/offline/` are the public entry points.

- `create`: the job that writes a backup.
- `restore`: the job that loads one into an empty cluster.
- `copies/`: the job that restores one table, database or key prefix into a running cluster.
- `selection`: the choice of the chain and the timestamp to restore.
- `verify`: the check of backups, and their listing.
- `row_checks`: the conditions on rows, which both a backup and a restore check.
- `jobs`: the drivers of jobs, which alternate between the cluster and files.
- `export`: the cluster's side of a backup: its hold, its pages, its pace and its timeline.
- `leases`: the restore of keys with a TTL or a lease.
- `placement`: the restore of placement rules, and the wait until they are met.
- `merge`: the rows that a chain of backups holds at one timestamp.
- `dropped`: the rows of dropped SQL tables, which are left out.
- `repository`: the backups in one place, their expiry, and the one that is being written.
- `storage/`: those places, which are directories and S3-compatible storage.
- `legacy/`: corrections for the backups of old releases.
- `blocks`: the data files.
- `manifest`: the description of one backup, and `BackupError`.
- `encryption`: the keys and the cipher.
- `scope`: the keys that belong in a backup.
"""
