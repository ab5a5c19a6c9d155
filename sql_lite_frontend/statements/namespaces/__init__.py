"""Schemas and the search path.

statements.py   CREATE, ALTER and DROP SCHEMA, and ALTER ... SET SCHEMA
definitions.py  the names in a schema change
creation.py     new schemas, and the schema of a new object
kinds.py        the kinds of objects that a schema holds
"""
