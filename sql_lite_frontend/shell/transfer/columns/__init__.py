"""The columns of an imported file: their names, formats and types. Nothing here does I/O.

names.py      turns header fields into column names, and matches them to a table's columns
numbers.py    reads numbers with decimal commas and thousands separators
dates.py      reads dates, times and epoch numbers
profile.py    collects the evidence of one column's values
formats.py    decides each column's type and format from the evidence, or reports an ambiguity
keys.py       finds a column that can be the primary key
converter.py  converts raw values to SQL values
"""
