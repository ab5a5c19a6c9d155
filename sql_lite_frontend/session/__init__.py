"""The interface of the SQL engine to the shell and the DB-API driver.

session.py       `SqlEngine` and `Session`: statement execution, transaction control and caching
result.py        streaming results, and translation of key-value errors to SQL errors
executemany.py   validation and batching of parameter rows
"""
