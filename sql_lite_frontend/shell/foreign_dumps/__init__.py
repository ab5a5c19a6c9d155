"""The parts of PostgreSQL's and SQLite's dumps that are not run as they are written. This applies only to scripts.

adapter.py  `DumpAdapter`, which follows a script's encoding and origin, and adapts each statement
sqlite/     the translation of SQLite's definitions and rows
"""
