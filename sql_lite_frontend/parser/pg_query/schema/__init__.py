"""Translation of PostgreSQL's schema changes. An option is skipped only if it cannot change a result.

statements.py            the table of statements, and the short ones
tables.py                CREATE TABLE, and the columns and constraints that ALTER TABLE shares with it
alterations.py           ALTER TABLE and RENAME
indexes.py               CREATE INDEX
parameters.py            storage parameters
sequences.py             sequences and their options
enums_and_extensions.py  enum types and extensions
schemas.py               the schema `public`
databases.py             CREATE DATABASE and DROP DATABASE
privileges.py            roles and grants
source.py                the text of the expressions and queries that the catalog stores
tokens.py                token lists that locate the end of that text
names.py                 names of objects
"""
