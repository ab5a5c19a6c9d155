"""Definitions shared by all parts of the SQL front end.

cache.py    the bounded cache of parsed statements and plans
errors.py   `SqlError`, SQLSTATE names and hints for unsupported features
limits.py   size limits and tuning constants, and the checks that run before parsing
settings.py the settings of SET and PRAGMA
types.py    SQL types and their compatibility
values.py   Python representation of values, arithmetic, casts and LIKE
"""
