"""Bound expressions, in which names are resolved and types are known.

nodes.py      the expression tree and functions that traverse it
compiler.py   compilation of expressions into Python functions over batches of rows
"""
