"""The translation of a dump of SQLite into Argosy's dialect.

Definitions are read with SQLite's grammar, and each expression gets a type. An operator or a function is accepted only
for the types that are listed for it, so whatever this package does not know is refused.

definitions.py  tables, views and unique indexes
queries.py      SELECT, and the names that it makes visible
expressions.py  the grammar of expressions
functions.py    the functions that are known
operators.py    comparisons, arithmetic and LIKE
terms.py        translated expressions, and SQLite's conversions between their types
tokens.py       the tokens of a statement, and their replacement
rows.py         the checks of the rows, and the forms in which they spell times
"""
