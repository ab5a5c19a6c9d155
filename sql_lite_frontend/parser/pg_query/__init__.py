"""The parser of PostgreSQL's dialect, which translates the parse tree of PostgreSQL's own grammar to the AST.

script.py        the entry points, and the choice of the translation for each statement
scanner.py       the tokens of a text, and the limits that apply before the grammar sees it
library.py       the call of libpg_query, through pgparse
nodes.py         access to the parse tree, and the rejection of fields that are not translated
translator.py    the state of one statement's translation
expression/      expressions
queries.py       SELECT, VALUES, set operations and WITH
from_clause.py   tables, subqueries, functions and joins in FROM
output_names.py  the names of result columns
dml.py           INSERT, UPDATE and DELETE
schema/          schema changes
routines/        DO blocks and the bodies of functions
session.py       transaction control, settings, cursors, PREPARE, EXPLAIN, COPY and maintenance
"""
