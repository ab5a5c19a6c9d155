"""Values that the database generates.

keys.py    serial and identity columns, omitted integer keys and hidden row ids, filled in per batch of an INSERT
calls.py   `nextval` and the other functions that use a sequence or the session
"""
