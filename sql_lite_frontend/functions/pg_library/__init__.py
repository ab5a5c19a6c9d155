"""The functions and operators of PostgreSQL's dialect. They reuse those of the other dialect where both agree.

overloads.py      the choice among overloads
shared.py         access to the implementations that both dialects share
conversions.py    the casts between types, and when each is implicit
arithmetic.py     arithmetic operators, which ranges can evaluate too
mathematics.py    bit operators and mathematical functions
bits.py           the operators of bit strings
templates.py      to_char and to_number of numbers
hashing.py        hashtext
strings.py        functions of text and bytea
patterns.py       regular expressions and SIMILAR TO
greediness.py     the choice between the shortest and the longest match
times.py          dates, times and intervals
fields.py         the fields of dates, times and intervals: extraction and truncation
documents.py      json and jsonb
extensions.py     the functions of pgcrypto and uuid-ossp
trigrams.py       the functions and operators of pg_trgm
aggregates.py     accumulators with PostgreSQL's result types
"""
