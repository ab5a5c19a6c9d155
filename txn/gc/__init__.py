"""MVCC garbage collection. The placement driver's leader advances the safe point, and each node removes garbage.

- `safe_point`: the schedule, and the mapping from the retention period to a timestamp.
- `holds`: the limits that backups and active work put on the safe point.
- `hold_service`: the handlers that store and list the holds of active work.
- `worker`: one pass over all ranges, which advances the safe point.
- `collector`: the choice of the ranges that a node collects, and its pace.
- `survey`: the scan that finds the garbage of one range.
- `history`: the warning that old versions take many times the space of the live data.
- `dropped_tables`: removal of the rows of dropped SQL tables and indexes.
"""
