"""Planning of PostgreSQL's system tables and functions. Their values come from sql_lite_frontend/system/.

tables.py     system tables in FROM
functions.py  system functions
listing.py    the built-in functions, operators and casts, as the catalog lists them
"""
