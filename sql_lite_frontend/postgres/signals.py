"""The functions that act on other sessions and gateways: cancellation, termination and the reset of statistics."""

from collections.abc import Callable
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.temporal import epoch_to_timestamptz
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.system.objects import DATABASE_OID, FIRST_ROLE_OID, OWNER_OID
from argosy.txn.activity.client import describe_silence, find_gateways
from argosy.txn.activity.messages import ResetStatements
from argosy.txn.protocol.errors import Unavailable

SIGNALS_MAX: Final = 500  # per statement


def _cancel(state: TransactionState, process_id: int) -> Coro[bool]:
    return _signal(state, process_id, False, 0)


def _terminate(state: TransactionState, process_id: int, milliseconds: int = 0) -> Coro[bool]:
    if milliseconds < 0:
        raise SqlError("22003", '"timeout" must not be negative')
    return _signal(state, process_id, True, milliseconds)


def _signal(state: TransactionState, process_id: int, terminate: bool, milliseconds: int) -> Coro[bool]:
    """Signal a session. As in PostgreSQL, only a lack of rights is an error, so a loop over sessions goes on."""
    session = state.session
    gateways = yield from find_gateways(session.locker.database.router)
    try:
        outcome = yield from gateways.signal(process_id, terminate)
    except Unavailable as error:
        session.warn(str(error))
        return False
    if outcome == "denied":
        message = "permission denied to terminate process" if terminate else "permission denied to cancel query"
        raise SqlError("42501", message, hint="only an admin can stop the sessions of other users")
    if outcome == "missing":
        session.warn(f"PID {process_id} is not a PostgreSQL backend process")
        return False
    if milliseconds and not (yield from gateways.wait_until_ended(process_id, milliseconds / 1_000)):
        session.warn(f"backend with PID {process_id} did not terminate within {milliseconds} milliseconds")
        return False
    return True


def _reset_statements(
    state: TransactionState, role: int = 0, database: int = 0, query_id: int = 0, only_extremes: bool = False
) -> Coro[Value]:
    """Reset the statistics that match two OIDs and an id, of which 0 matches all."""
    session = state.session
    gateways = yield from find_gateways(session.locker.database.router)
    if gateways.user:
        raise SqlError("42501", "permission denied for function pg_stat_statements_reset", hint="it needs an admin")
    user = session.backend.user_number if role == OWNER_OID else role - FIRST_ROLE_OID if role else None
    request = ResetStatements(user, database - DATABASE_OID if database else None, query_id or None, only_extremes)
    if silent := (yield from gateways.reset_statements(request)):
        session.warn(f"{describe_silence(silent)}, so some statistics may remain")
    return epoch_to_timestamptz(state.environment().statement_time)


SIGNALS: Final[dict[str, Callable[..., Coro[Value]]]] = {
    "pg_cancel_backend": _cancel,
    "pg_terminate_backend": _terminate,
    "pg_stat_statements_reset": _reset_statements,
}
