"""The upkeep of the statistics of tables (docs/internals/sql.md#statistics).

summary.py  from a sample to the statistics of its table
cache.py    the statistics that an engine knows, and their refresh
"""
