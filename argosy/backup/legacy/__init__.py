"""What only the backups of old releases need.

- `false_expiries`: the correction of the incremental backups of release 0.6.0.
"""
