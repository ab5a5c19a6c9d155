"""The statements that define stored code.

functions.py     CREATE, ALTER and DROP FUNCTION
bound_bodies.py  the names in a body that is written as RETURN or BEGIN ATOMIC
triggers.py      CREATE, ALTER and DROP TRIGGER
"""
