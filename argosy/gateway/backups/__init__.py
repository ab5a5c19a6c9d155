"""The backups of `argosy start --backup-to`, which a child process of each node takes as a client of the cluster.

- `scheduler`: decides when a backup is due, and takes it.
- `child`: the program of the process.
"""
