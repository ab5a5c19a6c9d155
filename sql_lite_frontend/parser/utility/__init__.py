"""Parsers that read tokens directly, for statements that sqlglot misreads or does not know.

control.py           transaction control, savepoints, SET, RESET and PRAGMA
session_ast.py       the AST classes of those statements
postgres_ast.py      the AST classes of the session statements that only PostgreSQL connections have
block_ast.py         the AST classes of DO blocks and functions
trees.py             the traversal of an AST
table_definition.py  CREATE TABLE, and the definitions of columns and constraints
sequence.py          CREATE, ALTER and DROP SEQUENCE
"""
