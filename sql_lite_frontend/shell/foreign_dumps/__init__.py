"""The parts of PostgreSQL's and SQLite's dumps that are not run as they are written. This applies only to scripts.

adapter.py             `DumpAdapter`, which follows a script's encoding and origin, and adapts each statement
sqlite_definitions.py  the expressions to which SQLite gives another meaning than Argosy's dialect
sqlite_rows.py         the floats in SQLite's rows, which must not change
"""
