"""Schema changes and utility statements, which have no plan of their own.

definition/  CREATE TABLE, columns, foreign keys and sequences
table.py     DROP TABLE and the purge of dropped data
index.py     CREATE INDEX, DROP INDEX and the online index backfill
explain.py   EXPLAIN and EXPLAIN ANALYZE
show.py      SHOW TABLES, SHOW CREATE TABLE, SHOW NODES and SHOW RANGES
settings.py  SET, RESET and PRAGMA
sql_text.py  the SQL text of values and table definitions
"""
