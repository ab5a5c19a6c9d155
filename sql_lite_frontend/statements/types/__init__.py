"""The statements on enum types, extensions and the schema `public`.

enums.py       CREATE, ALTER and DROP TYPE
uses.py        the columns, expressions and views that use an enum type
extensions.py  CREATE and DROP EXTENSION
namespace.py   CREATE and DROP SCHEMA
"""
