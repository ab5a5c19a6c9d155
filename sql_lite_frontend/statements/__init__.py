"""Schema changes and utility statements, which have no plan of their own.

definition/  CREATE TABLE, columns, foreign keys and sequences
alter/       ALTER TABLE, ALTER VIEW and ALTER INDEX
schema/      views, comments, DROP, TRUNCATE, and what all schema changes share
namespaces/  schemas and the search path
privileges/  roles, owners and grants, and the privileges that schema changes need
types/       enum types and extensions
routines/    functions and triggers
restore/     the descriptors of a restored table or database
reflection/  descriptions of the schema, as SQL and as JSON
explain/     EXPLAIN and EXPLAIN ANALYZE
table.py     the purge of dropped data
index.py     CREATE INDEX and the online index backfill
reindex.py   REINDEX
maintenance.py  ANALYZE and VACUUM
show.py      SHOW for the schema, the nodes and the ranges
settings.py  SET, RESET and PRAGMA
sql_text.py  the SQL text of values and types
"""
