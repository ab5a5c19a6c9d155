"""The parts of queries that the parsers delegate. All but expressions.py serve both dialects.

expressions.py   the conversion of window calls, row values, ANY and ALL from sqlglot
budget.py        the limits on the size of the AST, the scope of WITH queries, and the form of a recursive one
lowering.py      the rewrites of collations, quantifiers and aggregate calls
row_values.py    comparisons of row values, rewritten as comparisons of their columns
"""
