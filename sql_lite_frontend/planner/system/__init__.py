"""Planning of PostgreSQL's system tables and functions. Their values come from sql_lite_frontend/system/.

nodes    the plan node that scans a system table
tables   system tables in FROM
calls    system functions
sets     the system functions that return rows
listing  the built-in functions, operators and casts, as the catalog lists them
"""
