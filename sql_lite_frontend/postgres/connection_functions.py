"""The SQL functions that use a connection's settings, take its advisory locks, signal other sessions, or sleep."""

from datetime import timedelta
from typing import NamedTuple

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.settings import seconds_of
from argosy.sql.base.stacks import Stack
from argosy.sql.executor.session_state import Participant
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import Effect
from argosy.sql.postgres.advisory import Key
from argosy.sql.postgres.errors import Notice
from argosy.sql.postgres.signals import SIGNALS, SIGNALS_MAX
lazy from argosy.sql.postgres.state import PostgresState

VOID = ""
SLEEP_SECONDS_MAX = 1e9
_SESSION_LOCKS = ("pg_advisory_lock", "pg_try_advisory_lock", "pg_advisory_lock_shared", "pg_try_advisory_lock_shared")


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
