"""The one path by which statements write rows. docs/internals/sql.md#the-write-path states its rules, S1 to S10.

merge.py        MERGE
statement.py    INSERT, UPDATE and DELETE: from the rows of a plan to the row operation, and RETURNING
upsert.py       ON CONFLICT and REPLACE
queue.py        the processing of a statement's events
actions.py      the writes of ON DELETE and ON UPDATE
operation.py    the row operation
verification.py the comparison of an outdated unique index with its table
command.py      one run of a statement, which does not see its own writes
events.py       what a write leaves for the end of its statement
triggers.py     the choice and the order of triggers
change.py       a compiled insert, update or delete, with the checks of its rows
encoder.py      from rows to keys and values
store.py        from keys and values to the transaction, with locks and uniqueness
numbers.py      command numbers, and which command has changed a row
records.py      a batch of rows, and the outcome of a statement
"""
