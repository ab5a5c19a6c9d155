"""The functions that use a sequence or the session.

sql_lite_frontend/executor/generation/session_functions.py runs them.
"""

from argosy.sql.functions.registry import SessionFunction, by_name

FUNCTIONS = (
    SessionFunction("nextval", "text -> int8", volatile=True),
    SessionFunction("currval", "text -> int8"),
    SessionFunction("setval", "text int8 bool? -> int8", volatile=True),
    SessionFunction("lastval", "-> int8", waits=False),
    SessionFunction("last_insert_rowid", "-> int8", postgres="", stable=True, waits=False),
    SessionFunction("pg_get_serial_sequence", "text text -> text", nullable=True, stable=True),
    SessionFunction("set_config", "text text bool -> text", volatile=True, waits=False),
    SessionFunction("current_setting", "text bool? -> text", nullable=True, waits=False),
)
SESSION_FUNCTIONS = by_name(FUNCTIONS)
