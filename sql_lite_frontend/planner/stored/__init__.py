"""Planning of the SQL text that the catalog stores.

expressions.py  parsing and binding of expressions over one row of a table
indexes.py      the entries of partial and expression indexes
views.py        expansion of views into subqueries
"""
