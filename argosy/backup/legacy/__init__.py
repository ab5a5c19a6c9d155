"""Corrections for the backups of old releases.

- `false_expiries`: the correction of the incremental backups of release 0.6.0.
"""
