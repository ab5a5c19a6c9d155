"""The SQL functions that use a connection's settings, take its advisory locks, act on other sessions, or sleep."""

from collections.abc import Callable
from datetime import timedelta
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.settings import seconds_of
from argosy.sql.base.stacks import Stack
from argosy.sql.base.temporal import epoch_to_timestamptz
from argosy.sql.executor.session_state import Participant
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import Effect
from argosy.sql.postgres.advisory import Key
from argosy.sql.postgres.errors import Notice
from argosy.sql.system.objects import DATABASE_OID, FIRST_ROLE_OID, OWNER_OID
from argosy.txn.activity.client import describe_silence, find_gateways
from argosy.txn.activity.messages import ResetStatements
from argosy.txn.protocol.errors import Unavailable
lazy from argosy.sql.postgres.state import PostgresState

VOID = ""
SLEEP_SECONDS_MAX = 1e9
_SESSION_LOCKS = ("pg_advisory_lock", "pg_try_advisory_lock", "pg_advisory_lock_shared", "pg_try_advisory_lock_shared")

SIGNALS_MAX: Final = 500  # per statement


class _Outcome(NamedTuple):
    value: Value
    notices: list[Notice]


class PostgresCalls(Participant):
    """The calls of one statement, over all its attempts.

    1. `_results` holds the outcomes of its operations on locks and of its signals, by function and arguments. These
       cannot be undone, so a later attempt replays them. It reads other rows, and may no longer ask for all of them.
    2. `_owed` is the sum of this attempt's sleeps. An attempt does not repeat the time that was `_slept` before.
    """

    def __init__(self, session: "PostgresState") -> None:
        self._session = session
        self._results: dict[tuple[str, Key], list[_Outcome]] = {}
        self._replayed: dict[tuple[str, Key], int] = {}
        self._owed = self._slept = 0.0
        self.is_sleeping = False

    def end_statement(self) -> None:
        """Undo the session's locks that only an earlier attempt has taken, and forget the calls."""
        for (name, key), results in self._results.items():
            for each in results[self._replayed.get((name, key), 0) :]:
                if each.value and name in _SESSION_LOCKS:
                    self._session.locks.unlock(key, name.endswith("_shared"))
        self._results = {}
        self._replayed = {}
        self._owed = self._slept = 0.0

    def _sleep(self) -> Coro[None]:
        """Sleep for the time that is owed."""
        if (seconds := min(self._owed, SLEEP_SECONDS_MAX) - self._slept) > 0:
            self.is_sleeping = True
            try:
                yield from Wait(Signal(), seconds)  # Unlike a Sleep, this frees its timer when it is cancelled.
            finally:
                self.is_sleeping = False
            self._slept += seconds

    def call(self, name: str, arguments: Row, state: TransactionState, stack: Stack) -> Value:
        """Return the result of a function, or NotImplemented if it is not one of these."""
        self._session.enlist(self)
        match name, arguments:
            case "set_config", (setting, value, local):
                return self._session.set_config(setting or "", value, bool(local), state)
            case "current_setting", (setting, *missing_ok):
                return self._session.current_setting(setting, any(missing_ok))
            case "pg_listening_channels", ():
                return [(each,) for each in self._session.listener.channels]
            case "pg_sleep" | "pg_sleep_for", (time,):
                state.undo.save(Effect.CALLS, self, "_owed")
                self._owed += max(0.0, time.total_seconds() if isinstance(time, timedelta) else time)
                stack.wait(self._sleep())
                return VOID
        if "advisory" not in name and name not in SIGNALS:
            return NotImplemented
        results = self._results.setdefault((name, arguments), [])
        position = self._replayed.get((name, arguments), 0)
        if position == len(results):
            stack.wait(self._perform(name, arguments, state))
        state.undo.put(Effect.CALLS, self._replayed, (name, arguments), position + 1)
        value, notices = results[position]
        for notice in notices:
            self._session.queue_notice(notice)
        if value and "xact" in name:
            self._session.locks.keep_for_transaction(arguments, name.endswith("_shared"))
        has_result = name in SIGNALS or "try" in name or name.removesuffix("_shared").endswith("unlock")
        return value if has_result else VOID

    def _perform(self, name: str, arguments: Key, state: TransactionState) -> Coro[None]:
        """Send a signal or use a lock, and keep the outcome for `call`."""
        if "xact" not in name:
            state.undo.note_irreversible()
        notices = self._session.notices
        count = len(notices)
        value = yield from (self._signal if name in SIGNALS else self._use_lock)(name, arguments, state)
        self._results[name, arguments].append(_Outcome(value, notices[count:]))
        del notices[count:]
        yield from self._session.locks.clean_up()

    def _signal(self, name: str, arguments: Key, state: TransactionState) -> Coro[Value]:
        if sum(len(results) for (each, _), results in self._results.items() if each in SIGNALS) >= SIGNALS_MAX:
            message = f"a statement can signal at most {SIGNALS_MAX} sessions, and this one has done so"
            raise SqlError("54000", message, hint="run it again for the others")
        return SIGNALS[name](state, *arguments)

    def _use_lock(self, name: str, key: Key, state: TransactionState) -> Coro[Value]:
        locks, is_shared = self._session.locks, name.endswith("_shared")
        if name == "pg_advisory_unlock_all":
            return (yield from locks.unlock_all())
        if "unlock" in name:
            if not (was_held := locks.unlock(key, is_shared)):
                self._session.warn(f"you don't own a lock of type {'ShareLock' if is_shared else 'ExclusiveLock'}")
            return was_held
        timeout = seconds_of(state.setting("lock_timeout"))
        return (yield from locks.acquire(key, is_shared, "xact" not in name, "try" not in name, timeout))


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


# The functions that act on other sessions and gateways.
SIGNALS: Final[dict[str, Callable[..., Coro[Value]]]] = {
    "pg_cancel_backend": _cancel,
    "pg_terminate_backend": _terminate,
    "pg_stat_statements_reset": _reset_statements,
}
