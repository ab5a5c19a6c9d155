"""Extensions of sqlglot's tokenizer and parser for expressions.

quoting.py      names in brackets and backticks, prefixed and dollar-quoted strings, and `pg_catalog.`
exponents.py    a sign after the exponent of a number
type_names.py   type names of several words
grammar.py      operators, interval literals and functions with keywords among their arguments
"""

from argosy.sql.parser.conversion import require_interpreted_sqlglot

require_interpreted_sqlglot()
