"""Errors and notices as PostgreSQL's clients expect them."""

from collections.abc import Callable
from typing import NamedTuple

from argosy.sql.base.errors import SQLSTATE_NAMES, SqlError, shown
from argosy.sql.base.system.qualified import bare_name, schema_of
from argosy.sql.base.wording import reworded

_RETRY_HINT = "The transaction might succeed if retried."
_DEFAULTS_HINT = "After `argosy rules --postgres-defaults`, writers wait for each other under READ COMMITTED instead."


class Notice(NamedTuple):
    """A message that accompanies a result. `severity` is NOTICE or WARNING, or another level of RAISE."""

    severity: str
    state: str
    message: str
    detail: str = ""
    hint: str = ""


class ByName[T](dict[str, T]):
    """Named objects of a session. The lookup of an unknown name raises the error that `missing` returns for it."""

    def __init__(self, missing: Callable[[str], SqlError]) -> None:
        self._missing = missing

    def __missing__(self, name: str) -> T:
        raise self._missing(name)


def no_statement(name: str) -> SqlError:
    """Return the error for a prepared statement that does not exist."""
    subject = f'prepared statement "{name[:80]}"' if name else "unnamed prepared statement"
    return SqlError("26000", f"{subject} does not exist")


def no_portal(name: str, kind: str = "portal") -> SqlError:
    """Return the error for a portal or a cursor that does not exist."""
    return SqlError("34000", f'{kind} "{name[:80]}" does not exist')


def client_error(
    error: SqlError, offset: int | None = None, committing: bool = False, has_defaults: bool = True
) -> SqlError:
    """Return a copy of `error` with PostgreSQL's wording, for a statement that starts at `offset` in the client's text.

    An outage is a serialization failure unless a commit was sent and its outcome is unknown. Nothing was written
    then, so the client can retry, whereas it would drop its connection after an error of class 08.
    `has_defaults` is false without `--postgres-defaults`.
    """
    (state, message), hint, fields = error.postgres_wording, error.hint, dict(error.fields)
    if error.state == "P0001":  # The wording of RAISE stays as it is.
        pass
    elif state == "08006" and "disk" in message:
        state = "53100"
    elif state == "08006" or (state == "40003" and not committing):
        state, fields["detail"], hint = "40001", message, "The transaction did not commit. Retry it."
        message = "could not serialize access because part of the cluster is unavailable"
    elif state == "40001" and "detail" not in fields:
        fields["detail"], hint = message, _RETRY_HINT if has_defaults else f"{_RETRY_HINT} {_DEFAULTS_HINT}"
        message = "could not serialize access due to concurrent update"
    else:
        message = reworded(state, message)
    if "table" in fields:
        fields.setdefault("schema", schema_of(fields["table"]))
        fields["table"] = bare_name(fields["table"])
    position = None if offset is None or error.offset is None else offset + error.offset
    known = state if state in SQLSTATE_NAMES else "P0001"  # RAISE can give any code.
    result = SqlError(known, message, position, "" if "SHOW " in hint else hint)  # That is the other dialect's SHOW.
    result.state, result.postgres_wording = state, (state, result.message)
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
