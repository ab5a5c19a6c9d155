"""The statements on enum types and extensions.

enums.py       CREATE, ALTER and DROP TYPE
uses.py        the columns, expressions and views that use an enum type
extensions.py  CREATE and DROP EXTENSION
"""
