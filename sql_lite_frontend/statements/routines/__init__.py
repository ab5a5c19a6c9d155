"""The statements that define stored code.

functions.py    CREATE, ALTER and DROP FUNCTION
triggers.py     CREATE, ALTER and DROP TRIGGER
"""
