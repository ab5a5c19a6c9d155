"""Compares every system table, view and function with PostgreSQL's, on one schema with objects of each kind.

schema.sql    the schema
reading.py    the facts that one server reports, with names in place of OIDs
intended.txt  the intended differences, each with its reason
"""
