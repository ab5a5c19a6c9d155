"""The SQL types. Each is a `DataType`, which holds its modifiers and all that the type does.

definition.py   `DataType`, the interface of a type
builtin/        one module for each type, or family of types
text_search/    the types of full-text search
registry.py     the list of types, the look-ups that are derived from it, and the casts of Argosy's dialect
pg_types.py     the rows of PostgreSQL's `pg_type`, and the type names of its dialect
user_types.py   composite types and domains
columns.py      the text format of many values at once, for COPY
keys.py         the order-preserving encodings from which a type builds its keys
parameters.py   the checks of the Python values that a program passes as parameters
"""
