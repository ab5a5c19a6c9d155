"""Compares the calls of functions that write, and that write and then fail, with PostgreSQL.

generator.py    the tables, the functions and the statements
comparison.py   what a statement leaves behind, and what of that must agree
"""
