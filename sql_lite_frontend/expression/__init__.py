"""Bound expressions, in which names are resolved and types are known.

nodes.py      the expression tree and functions that traverse it
value_lists.py  long IN lists of parameters, which are evaluated as sets
formulas.py   arithmetic that is computed exactly, and rounded once
parts.py      the division of wide operations for the compiler
compiler.py   compilation of expressions into Python functions over batches of rows
"""
