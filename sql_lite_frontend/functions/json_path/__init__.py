"""The SQL/JSON path language of PostgreSQL's `jsonb_path_query` and its relatives.

items.py      the accessors, methods, operators and predicates, as functions of sequences of items
compiler.py   from the text of a path to a function
functions.py  the SQL functions and operators
"""
