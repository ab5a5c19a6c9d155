"""Errors and notices as PostgreSQL's clients expect them."""

from typing import NamedTuple

from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError


class Notice(NamedTuple):
    """A message that accompanies a result. `severity` is NOTICE or WARNING."""

    severity: str
    state: str
    message: str


def client_error(error: SqlError, offset: int | None = None, committing: bool = False) -> SqlError:
    """Return a copy of `error` with PostgreSQL's wording, for a statement that starts at `offset` in the client's text.

    An outage is a serialization failure unless a commit was sent and its outcome is unknown. Nothing was written
    then, so the client can retry, whereas it would drop its connection after an error of class 08.
    """
    (state, message), hint, fields = error.postgres_wording, error.hint, dict(error.fields)
    if state == "08006" and "disk" in message:
        state = "53100"
    elif state == "08006" or (state == "40003" and not committing):
        state, fields["detail"], hint = "40001", message, "The transaction did not commit. Retry it."
        message = "could not serialize access because part of the cluster is unavailable"
    elif state == "40001" and "detail" not in fields:
        fields["detail"], hint = message, "The transaction might succeed if retried."
        message = "could not serialize access due to concurrent update"
    if "table" in fields:
        fields.setdefault("schema", "public")
    position = None if offset is None or error.offset is None else offset + error.offset
    result = SqlError(state, message, position, "" if hint == UNKNOWN_TABLE_HINT else hint)
    result.fields = fields
    return result


def in_failed_transaction() -> SqlError:
    """Return the error for a statement that follows an error in its transaction block."""
    return SqlError("25P02", "current transaction is aborted, commands ignored until end of transaction block")


def result_type_changed() -> SqlError:
    """Return the error for a prepared statement whose columns a schema change has altered.

    Drivers recognize it by its routine, and prepare the statement again.
    """
    return SqlError("0A000", "cached plan must not change result type").for_postgres(routine="RevalidateCachedQuery")
