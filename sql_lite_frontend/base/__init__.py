"""Definitions shared by all parts of the SQL front end.

absent.py      the large features of PostgreSQL that are refused by name
arrays.py      array values and their text format
cache.py       the bounded cache of parsed statements and plans
datatypes/     the SQL types, each with its modifiers, formats, casts and stored form
dialect.py     the two SQL dialects
errors.py      `SqlError`, SQLSTATE names and hints for unsupported features
floats.py      NaN and single precision
identity.py    the definition of "the same value", which is stricter than equality
infinity.py    the dates and timestamps `infinity` and `-infinity`
interval.py    INTERVAL values and their text formats
json_objects.py  the conversion of Python objects to JSON
json_text.py   reading and writing of JSON
lexical.py     the quoting of names and strings
limits.py      size limits and tuning constants, and the checks that run before parsing
native_operators.py  the ranges in which integer functions equal Python's operators
pausing.py     pauses inside plain functions, and threads for long calls into C
rows.py        the annotations for SQL values and rows
session_use.py the settings and sequences that a part of a statement reads and changes
settings.py    the settings of SET and PRAGMA
sharding.py    the storage parameter `bucket_count`
system/        the definitions of PostgreSQL's system tables and functions
temporal.py    the text formats of dates and times, and time zones
text_formats/  the text that PostgreSQL reads and writes
types.py       the storage types and their compatibility
unicode.py     case and words in a fixed version of Unicode
values.py      the ranges of values, the rounding of NUMERIC, and LIKE
zone_files.py  the files of the host's time zones
"""
