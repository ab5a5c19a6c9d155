"""Scalar functions and operators by topic. Each module lists its entries, and `builtin.FUNCTIONS` collects them.

numbers.py        bit operators, logarithms and number theory
text.py           splitting, encoding, hashing and `printf`
patterns.py       GLOB, SIMILAR TO and regular expressions
times.py          arithmetic on times and intervals, constructors and time zones
sqlite_dates.py   SQLite's date functions and their modifiers
templates.py      template patterns and `to_char`
time_input.py     `to_date` and `to_timestamp`
json_paths.py     paths into JSON values
json_values.py    JSON operators and functions
"""
