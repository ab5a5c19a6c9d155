"""Extensions of sqlglot's tokenizer and parser for expressions.

quoting.py      names in brackets and backticks, prefixed and dollar-quoted strings, exponents and `pg_catalog.`
grammar.py      operators, type names, interval literals and functions with keywords among their arguments
"""

from argosy.sql.parser.conversion import require_interpreted_sqlglot

require_interpreted_sqlglot()
