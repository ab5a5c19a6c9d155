"""Errors and notices as PostgreSQL's clients expect them."""

import re
from typing import NamedTuple

from argosy.sql.base.errors import SqlError, shown
from argosy.sql.base.system.qualified import bare_name, schema_of

# The engine raises these errors in many places, with the same few forms. Each maps to PostgreSQL's form.
_WORDINGS = {
    "42P01": (
        (r"(?:table|view|sequence) (.+) does not exist", r'relation "\1" does not exist'),
        (r"(.+) is not a table or alias in this statement", r'missing FROM-clause entry for table "\1"'),
    ),
    "42P07": ((r"(?:table|view|sequence|index) (.+) already exists", r'relation "\1" already exists'),),
    "42701": ((r"column (.+) of (.+) already exists", r'column "\1" of relation "\2" already exists'),),
    "42703": (
        (r"column (.+) named in (.+) does not exist(.*)", r'column "\1" named in \2 does not exist\3'),
        (r"column (.+) does not exist in table (.+)", r'column "\1" of relation "\2" does not exist'),
        (r"column (.+) of (.+) does not exist", r'column "\1" of relation "\2" does not exist'),
        (r"column ([^.]+) does not exist", r'column "\1" does not exist'),
    ),
    "42704": (
        (r"(index|constraint) (\S+) does not exist", r'\1 "\2" does not exist'),
        (r"table (.+) has no constraint (.+)", r'constraint "\2" of relation "\1" does not exist'),
    ),
}
_REWORDED_CHARS_MAX = 400
_RETRY_HINT = "The transaction might succeed if retried."
_DEFAULTS_HINT = "After `argosy rules --postgres-defaults`, writers wait for each other under READ COMMITTED instead."


class Notice(NamedTuple):
    """A message that accompanies a result. `severity` is NOTICE or WARNING."""

    severity: str
    state: str
    message: str


def client_error(
    error: SqlError, offset: int | None = None, committing: bool = False, has_defaults: bool = True
) -> SqlError:
    """Return a copy of `error` with PostgreSQL's wording, for a statement that starts at `offset` in the client's text.

    An outage is a serialization failure unless a commit was sent and its outcome is unknown. Nothing was written
    then, so the client can retry, whereas it would drop its connection after an error of class 08.
    `has_defaults` is false without `--postgres-defaults`.
    """
    (state, message), hint, fields = error.postgres_wording, error.hint, dict(error.fields)
    if state == "08006" and "disk" in message:
        state = "53100"
    elif state == "08006" or (state == "40003" and not committing):
        state, fields["detail"], hint = "40001", message, "The transaction did not commit. Retry it."
        message = "could not serialize access because part of the cluster is unavailable"
    elif state == "40001" and "detail" not in fields:
        fields["detail"], hint = message, _RETRY_HINT if has_defaults else f"{_RETRY_HINT} {_DEFAULTS_HINT}"
        message = "could not serialize access due to concurrent update"
    elif '"' not in message and len(message) <= _REWORDED_CHARS_MAX:
        matches = ((re.fullmatch(pattern, message), form) for pattern, form in _WORDINGS.get(state, ()))
        message = next((match.expand(form) for match, form in matches if match), message)
    if "table" in fields:
        fields.setdefault("schema", schema_of(fields["table"]))
        fields["table"] = bare_name(fields["table"])
    position = None if offset is None or error.offset is None else offset + error.offset
    result = SqlError(state, message, position, "" if "SHOW " in hint else hint)  # That is the other dialect's SHOW.
    result.fields = {name: shown(value) for name, value in fields.items()}
    return result


def name_table(error: SqlError, table: str) -> None:
    """Complete a not-null violation, which knows only its column, with the table that the statement writes."""
    if error.state == "23502" and "column" in error.fields and "table" not in error.fields:
        subject = f'column "{error.fields["column"]}" of relation "{bare_name(table)}"'
        error.for_postgres(f"null value in {subject} violates not-null constraint", table=table)


def in_failed_transaction() -> SqlError:
    """Return the error for a statement that follows an error in its transaction block."""
    return SqlError("25P02", "current transaction is aborted, commands ignored until end of transaction block")


def result_type_changed() -> SqlError:
    """Return the error for a prepared statement whose columns a schema change has altered.

    Drivers recognize it by its routine, and prepare the statement again.
    """
    return SqlError("0A000", "cached plan must not change result type").for_postgres(routine="RevalidateCachedQuery")
