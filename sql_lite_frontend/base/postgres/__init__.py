"""PostgreSQL's view of types and values.

types.py       the table of types, with their OIDs and modifiers
text.py        the text format of every type
binary.py      the binary format of every type
encodings.py   the client encodings
numbers.py     the text formats and ranges of numbers, including NaN and the infinities
dates.py       the text formats of dates and times, and time zone names
zones.py       the abbreviations of time zones
fitting.py     the limits of declared types, with PostgreSQL's errors
"""
