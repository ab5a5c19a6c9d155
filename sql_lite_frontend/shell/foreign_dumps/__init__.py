"""The parts of PostgreSQL's and SQLite's dumps that are not run as they are written. This applies only to scripts.

adapter.py   `DumpAdapter`, which follows one script: its encoding, its origin, and what to run for each statement
skipped.py   the statements that are skipped with a notice
types.py     enum types and domains, which are replaced by their definitions
"""
