"""Planning of the SQL text that the catalog stores.

expressions.py  parsing and binding of expressions over one row of a table
defaults.py     column defaults and generated columns
kept_results.py  the stored results that stand while their inputs do not change
moments.py      the offsets of timestamptz literals
indexes.py      the entries of partial and expression indexes
long_decimals.py  the expressions whose results can have over 38 digits
host_data.py    the Unicode and time zone data on which an index depends
paths.py        the names of a statement along the search path
views.py        expansion of views into subqueries
enums.py        references to enum types
sequences.py    a sequence as a view with one row
"""
