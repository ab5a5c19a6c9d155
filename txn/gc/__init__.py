"""MVCC garbage collection, which runs on the placement driver's leader.

- `safe_point`: the schedule, and the mapping from the retention period to a timestamp.
- `holds`: the limits that backups and active work put on the safe point.
- `hold_service`: the handlers that store and list the holds of active work.
- `worker`: one collection pass over all ranges.
- `dropped_tables`: removal of the rows of dropped SQL tables and indexes.
"""
