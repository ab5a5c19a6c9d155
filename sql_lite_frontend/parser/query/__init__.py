"""The parts of queries that sql_lite_frontend/parser/select.py delegates.

expressions.py   the conversion of window calls, row values, ANY and ALL from sqlglot
row_values.py    comparisons of row values, rewritten as comparisons of their columns
recursion.py     the form of a recursive WITH query
"""
