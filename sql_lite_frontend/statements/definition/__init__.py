"""The definition of tables and their parts. ALTER TABLE uses the same functions as CREATE TABLE.

table.py            CREATE TABLE
copies.py           LIKE in CREATE TABLE
columns.py          columns with their defaults, and hidden row ids
foreign_keys.py     foreign keys: their definition, the check of existing rows, and SET CONSTRAINTS
sequences.py        CREATE, ALTER and DROP SEQUENCE, and the sequences that columns own
sqlite_sequence.py  writes to SQLite's table of AUTOINCREMENT counters
"""
