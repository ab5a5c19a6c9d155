"""Definitions shared by all parts of the SQL front end.

arrays.py      array values and their text format
cache.py       the bounded cache of parsed statements and plans
declared.py    type names, and the limits of declared types such as CHAR(2)
dialect.py     the two SQL dialects
enums.py       enum types, and their form as a declared type
errors.py      `SqlError`, SQLSTATE names and hints for unsupported features
floats.py      NaN and single precision
interval.py    INTERVAL values and their text formats
json_text.py   reading and writing of JSON
lexical.py     the quoting of names and strings
limits.py      size limits and tuning constants, and the checks that run before parsing
postgres/      PostgreSQL's types, and their text and binary formats
rows.py        the annotations for SQL values and rows
settings.py    the settings of SET and PRAGMA
system/        the definitions of PostgreSQL's system tables and functions
temporal.py    the text formats of dates and times, and time zones
types.py       SQL types and their compatibility
values.py      Python representation of values, casts and LIKE
"""
