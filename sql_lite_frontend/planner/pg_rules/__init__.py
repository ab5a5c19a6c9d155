"""The type rules of PostgreSQL's dialect. The binder imports this package when it meets the first such expression.

casts.py       casts, unknown literals and parameters, and the common type of several values
date_order.py  the casts that depend on DateStyle
resolution.py  calls of functions and operators
operators.py   comparisons, conditions and the choice among values
ordering.py    the order of jsonb, inet and enum values
enums.py       the functions of enum types
forms.py       functions that take values of any type, and the clock
connection.py  the functions that sleep or take advisory locks
aggregates.py  the arguments and result types of aggregates
rules.py       the implementation of `DialectRules`, and the registry of all functions
"""
