"""The statements that change existing tables, and those on indexes and views. They are parsed from tokens.

changes.py               their AST
statements.py            the entry point, and DROP, TRUNCATE, COMMENT ON, CREATE VIEW and CREATE TABLE ... AS
indexes.py               CREATE INDEX
alter_table.py           ALTER TABLE, ALTER VIEW and ALTER INDEX
enums_and_extensions.py  enum types and extensions
privileges.py            the AST of the statements on roles, owners and grants
show.py                  SHOW
"""
