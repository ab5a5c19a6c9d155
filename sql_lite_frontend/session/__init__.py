"""The interface of the SQL engine to the shell and the DB-API driver.

session.py       `SqlEngine` and `Session`: the entry points for statements
transactions/    the phases of a session, and the attempts of a transaction
resources.py     the database, clocks and caches that the sessions of an engine share
sources.py       the system's and the simulator's clock and randomness for SQL functions
planning.py      the plans of queries, INSERT, UPDATE and DELETE, and their cache
planned.py       the execution of those plans
point_query.py   queries by key outside a transaction, which are one read
statement_runs.py  the snapshots and locks around one statement
templates.py     the plans that statements share if they differ only in their literals
explain.py       EXPLAIN and EXPLAIN ANALYZE
utility.py       dispatch of the statements without a cached plan
schema_changes.py  dispatch of schema changes, and CREATE TABLE ... AS
loading.py       running the statements that write unpublished storage
temporary.py     transactions that write temporary tables
joining.py       key-value calls in the open transaction
query_view.py    the writes that an unfinished query sees
result.py        streaming results, and translation of key-value errors to SQL errors
combining.py     the decision whether many writes may run as one statement
executemany.py   validation and batching of parameter rows
"""
