"""Schemas and the search path.

creation.py  CREATE SCHEMA, and the names of new objects
kinds.py     the kinds of objects that a schema holds
"""
