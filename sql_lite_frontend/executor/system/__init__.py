"""Execution of PostgreSQL's system tables and functions.

scan     the operator that reads a system table
context  the reads from the database that system tables and functions need
origins  the table columns behind the columns of a result
"""
