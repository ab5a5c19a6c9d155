"""The built-in SQL functions.

registry.py       the entries that describe functions, and their signatures
builtin.py        the list of the entries of Argosy's dialect
limits.py         the limit on the size of a result
long_text.py      trimming, searching and normalizing in linear time
scalar.py         the basic scalar functions
library/          further scalar functions and operators, by topic
pg_library/       the functions, operators and casts of PostgreSQL's dialect
arrays/           the functions on arrays, and those that return rows
json_path/        the SQL/JSON path language
text_search/      full-text search
arithmetic.py     range-checked arithmetic
exact.py          decimal arithmetic for literals such as 0.07
date_time.py      extraction, truncation and formatting of dates and timestamps
environment.py    the clock and the randomness of a statement
aggregate.py      aggregate functions
windows.py        the ranking and value functions of windows
session.py        the functions that use a sequence or the session
accumulators.py   the base class of aggregates, and those that keep their input
statistics.py     regressions and percentiles
"""
