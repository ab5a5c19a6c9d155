"""The errors that RAISE makes, and what a handler can see of an error."""

import re
from collections.abc import Mapping, Sequence

from argosy.sql.base.errors import SqlError, shown
from argosy.sql.base.system.conditions import CONDITIONS
from argosy.sql.base.system.qualified import bare_name, schema_of
from argosy.sql.base.wording import reworded

MESSAGE_CHARS_MAX = 16_384
# No handler may hide an unsupported feature, a conflict, a limit or a cancellation.
_UNCAUGHT_STATES = ("0A", "08", "40", "53", "54", "57", "XX")
_NOT_AMONG_OTHERS = ("57014", "P0004")
_FIELDS = {
    "pg_exception_detail": "detail",
    "pg_exception_context": "context",
    "column_name": "column",
    "constraint_name": "constraint",
    "pg_datatype_name": "datatype",
}


def raised(level: str, message: str | None, condition: str, options: Mapping[str, str]) -> SqlError:
    """Return the error or the notice of RAISE. Raises 42704 for an unknown ERRCODE."""
    fields = {name: text[:MESSAGE_CHARS_MAX] for name, text in options.items()}
    code, hint = fields.pop("errcode", condition), fields.pop("hint", "")
    state = CONDITIONS.get(code, code) or {"exception": "P0001", "warning": "01000"}.get(level, "00000")
    if not re.fullmatch("[0-9A-Z]{5}", state):
        raise SqlError("42704", f'unrecognized exception condition "{code[:63]}"')
    message = fields.pop("message", code or state if message is None else message[:MESSAGE_CHARS_MAX])
    return SqlError("P0001", message, hint=hint).for_postgres(state=state, **fields)


def is_caught(error: SqlError, states: Sequence[str]) -> bool:
    """Return whether a handler for SQLSTATEs with these starts catches an error. The empty one stands for OTHERS."""
    state = error.postgres_wording[0]
    matches = any(state.startswith(each) and (each or state not in _NOT_AMONG_OTHERS) for each in states)
    return matches and not error.state.startswith(_UNCAUGHT_STATES)


def diagnostic(error: SqlError, item: str) -> str:
    """Return an item of GET STACKED DIAGNOSTICS."""
    table = error.fields.get("table", "")
    known = {
        "returned_sqlstate": error.postgres_wording[0],
        "message_text": reworded(*error.postgres_wording),
        "pg_exception_hint": error.hint,
        "table_name": bare_name(table),
        "schema_name": error.fields.get("schema", table and schema_of(table)),
    }
    return known[item] if item in known else shown(error.fields.get(_FIELDS[item], ""))
