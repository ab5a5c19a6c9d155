"""The type rules of arrays in PostgreSQL's dialect. sql_lite_frontend/planner/pg_rules/rules.py loads them.

operands.py    the types of array arguments, and expressions that are applied to each element
operations.py  constructors, subscripts, operators and functions
quantified.py  ANY and ALL
aggregate.py   array_agg
"""
