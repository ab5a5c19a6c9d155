"""The statements on enum types and extensions.

composites.py   CREATE TYPE ... AS (...) and CREATE DOMAIN
attributes.py   ALTER TYPE for the fields of a composite type
dependents.py   the objects that depend on a type
enums.py       CREATE, ALTER and DROP TYPE
uses.py        the columns, expressions and views that use an enum type
extensions.py  CREATE and DROP EXTENSION
"""
