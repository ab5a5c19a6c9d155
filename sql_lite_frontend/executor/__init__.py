"""Plan execution: operators that pull batches of rows from their inputs.

builder.py       prepares a statement and compiles its plan into an `Executable`
executable.py    a compiled statement, and its runs
operators.py     the `Operator` protocol; filter, projection, UNION ALL and limit
scan.py          table scans, index scans, point reads and VALUES
pushed/          scans and aggregations that run at the ranges
key_sources/     GIN lookups, and unions of index scans
index_pages.py   the order of long index entries
join.py          hash joins
aggregation.py   GROUP BY
query/           sorts, DISTINCT, set operations, FULL JOIN, recursion and series
window/          window functions
spill/           temporary files for rows that do not fit in memory
subquery.py      correlated and uncorrelated subqueries
materialize.py   cached scans inside correlated subqueries
writes/          INSERT, UPDATE and DELETE, with their triggers and cascades
locks.py         the locks of rows and tables
lock_portions.py  the runs of a query with SKIP LOCKED whose rows a loop locks as it needs them
privileges.py    the rights of a session's user, and the checks of queries and writes
references/      foreign keys
stored_code.py   the interface to functions and triggers
generation/      generated keys, and the functions of sequences
statistics/      the upkeep of the statistics of tables
validity/        the check of indexes and constraints that another release or host has computed
system/          PostgreSQL's system tables and functions
session_state.py  the state of a session, and the features that take part in its transactions
transaction_state.py  the state of one attempt of a transaction
lifetimes.py     the state of a whole transaction, and that of one statement
recovery.py      the handler for the errors of evaluations, which returns to a position of the undo log
restart.py       the signal that starts a statement again, and its reasons
undo.py          the undo log, to whose positions every restart and rollback returns
"""
