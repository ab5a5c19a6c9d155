"""ALTER TABLE, ALTER VIEW and ALTER INDEX. Each action stores the changed descriptor before the next one starts.

statement.py    the target of a statement, and the order of its actions
actions.py      the choice of the function for each action
columns.py      the actions on columns
column_type.py  changing the type of a column
constraints.py  the actions on constraints, and the scans that validate them
renaming.py     RENAME, which follows a name into checks, indexes, foreign keys and views
rebuild.py      building an index again, and changing its buckets
rewrite.py      copying all rows to new storage
shape.py        pure changes to the columns and the primary key of a descriptor
"""
