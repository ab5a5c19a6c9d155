"""Parsers that read tokens directly, for statements that sqlglot misreads or does not know.

control.py            transaction control, savepoints, SET, RESET and PRAGMA
"""
