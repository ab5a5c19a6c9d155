"""The SQL parser, which converts sqlglot's parse tree into Argosy's AST and rejects unsupported syntax.

parser.py               the entry point, the sqlglot dialect, and EXPLAIN
dml.py                  INSERT, UPDATE and DELETE
literals.py             a fast reader for the literals of a text, in both dialects
templates.py            statements with parameters in place of literals, which need no parsing
select.py               SELECT, VALUES, set operations and WITH
expression.py           expressions
functions_and_casts.py  function calls, casts, types and collations
conversion.py           positions, names and the rejection of unsupported arguments
dialect/                extensions of sqlglot's tokenizer and grammar
ddl.py                  the expressions that the catalog stores
stored.py               the stored form of PostgreSQL's expressions and queries
tokens.py               a cursor over tokens, for the statements that sqlglot misreads or does not know
utility/                the parsers of those statements
schema/                 ALTER, DROP, TRUNCATE, SHOW, indexes, views and comments
pg_query/               the parser of PostgreSQL's dialect, which produces the same AST
ast.py                  the AST classes
statement.py            the union of all statements
parameters.py           matching of supplied values to `?` and `:name` parameters
"""
