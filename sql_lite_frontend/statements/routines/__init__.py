"""Stored code, step 2 of 4: the statements that write functions and triggers to the catalog.

functions.py     CREATE, ALTER and DROP FUNCTION
bound_bodies.py  the names in a body that is written as RETURN or BEGIN ATOMIC
triggers.py      CREATE, ALTER and DROP TRIGGER
"""
