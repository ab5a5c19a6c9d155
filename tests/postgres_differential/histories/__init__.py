"""Random schemas and write histories that combine all features, compared with PostgreSQL after each step.

A history depends only on its seed, and any subset of its steps is a history too. That makes it easy to shrink.

model.py       steps, tables and the families of types
schema.py      types, tables, constraints and indexes
code.py        functions and triggers
writes.py      INSERT, UPDATE, DELETE, WITH, COPY and DO
changes.py     schema changes
generator.py   whole histories, with their transactions
subjects.py    what a step does on a database, and Argosy in this process
reference.py   the same for PostgreSQL, which can also visit its rows in other orders
differences.py the differences between two outcomes, and the accepted ones
comparison.py  the first failure of a history, and shrinking
"""
