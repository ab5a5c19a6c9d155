"""Values that the database generates.

keys.py               serial and identity columns, omitted integer keys and hidden row ids, for each batch of an INSERT
restarts.py           the wait for an open restart of a sequence
session_functions.py  `nextval` and the other functions that use a sequence or the session
"""
