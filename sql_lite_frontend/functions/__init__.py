"""The built-in SQL functions.

signature.py      the signature of a scalar function
scalar.py         the basic scalar functions, and the table of all of them
library/          further scalar functions and operators, by topic
postgres/         the functions, operators and casts of PostgreSQL's dialect
arrays/           the functions on arrays, and those that return rows
arithmetic.py     range-checked arithmetic
exact.py          decimal arithmetic for literals such as 0.07
date_time.py      extraction, truncation and formatting of dates and timestamps
environment.py    the clock and the randomness of a statement
aggregate.py      aggregate functions and their result types
accumulators.py   the base class of aggregates, and those that keep their input
statistics.py     regressions and percentiles
"""
