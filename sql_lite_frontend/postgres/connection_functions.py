"""The SQL functions that use a connection's settings, take its advisory locks, signal other sessions, or sleep.

A function cannot wait, so it asks for its statement to start again after a request
(sql_lite_frontend/executor/generation/session_functions.py).
"""

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, NoReturn

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.settings import seconds_of
from argosy.sql.executor.session_state import Participant
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.postgres.advisory import Key
from argosy.sql.postgres.signals import SIGNALS, SIGNALS_MAX

if TYPE_CHECKING:
    from argosy.sql.postgres.state import PostgresState

VOID = ""
SLEEP_SECONDS_MAX = 1e9
_SESSION_LOCKS = ("pg_advisory_lock", "pg_try_advisory_lock", "pg_advisory_lock_shared", "pg_try_advisory_lock_shared")


class PostgresCalls(Participant):
    """The calls of one statement, over all its attempts.

    1. `_results` holds the outcomes of its operations on locks and of its signals, by function and arguments.
       An attempt replays them, so that
       each happens once. After a conflict, an attempt reads other rows, and may no longer ask for all of them.
    2. A sleep only adds to `_owed`, which is slept before the next operation on a lock or at the end of the statement.
       `_slept` is the part that earlier attempts have done.
    """

    def __init__(self, session: "PostgresState") -> None:
        self._session = session
        self._results: dict[tuple[str, Key], list[Value]] = {}
        self._replayed: dict[tuple[str, Key], int] = {}
        self._owed = self._slept = 0.0
        self._notice_count = 0
        self.is_sleeping = False

    def start_statement(self) -> None:
        """Forget the previous statement."""
        self._results, self._slept, self._notice_count = {}, 0.0, len(self._session.notices)
        self.start_attempt()

    def start_attempt(self) -> None:
        """Begin to replay the calls."""
        self._rewind({}, 0.0, self._notice_count)

    def rewinder(self) -> Callable[[], None]:
        """Return the function that replays the calls from the present one on."""
        return partial(self._rewind, dict(self._replayed), self._owed, len(self._session.notices))

    def _rewind(self, replayed: dict[tuple[str, Key], int], owed: float, count: int) -> None:
        """Return to an earlier call, and take back what RAISE has reported after the first `count` notices."""
        self._replayed = dict(replayed)
        self._owed = owed
        notices = self._session.notices
        if len(notices) > count:
            notices[count:] = [each for each in notices[count:] if not each.is_raised]

    def finish_statement(self) -> Coro[None]:
        """Undo the session's locks that only an earlier attempt has taken."""
        for (name, key), results in self._results.items():
            while name in _SESSION_LOCKS and len(results) > self._replayed.get((name, key), 0):
                if results.pop():
                    yield from self._session.locks.unlock(key, name.endswith("_shared"))

    def sleep(self) -> Coro[None]:
        """Sleep for the time that is owed."""
        if (seconds := min(self._owed, SLEEP_SECONDS_MAX) - self._slept) > 0:
            self.is_sleeping = True
            try:
                yield from Wait(Signal(), seconds)  # Unlike a Sleep, this frees its timer when it is cancelled.
            finally:
                self.is_sleeping = False
            self._slept += seconds

    def call(self, name: str, arguments: Row, state: TransactionState, wait: Callable[..., NoReturn]) -> Value:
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
                self._owed += max(0.0, time.total_seconds() if isinstance(time, timedelta) else time)
                return VOID
        if "advisory" not in name and name not in SIGNALS:
            return NotImplemented
        results, position = self._results.get((name, arguments), ()), self._replayed.get((name, arguments), 0)
        if position == len(results):
            wait(partial(self._signal if name in SIGNALS else self._use_lock, name, arguments, state))
        self._replayed[name, arguments] = position + 1
        has_result = name in SIGNALS or "try" in name or name.removesuffix("_shared").endswith("unlock")
        return results[position] if has_result else VOID

    def _signal(self, name: str, arguments: Key, state: TransactionState) -> Coro[None]:
        if sum(len(results) for (each, _), results in self._results.items() if each in SIGNALS) >= SIGNALS_MAX:
            message = f"a statement can signal at most {SIGNALS_MAX} sessions, and this one has done so"
            raise SqlError("54000", message, hint="run it again for the others")
        yield from self.sleep()
        result = yield from SIGNALS[name](state, *arguments)
        self._results.setdefault((name, arguments), []).append(result)

    def _use_lock(self, name: str, key: Key, state: TransactionState) -> Coro[None]:
        yield from self.sleep()
        locks, is_shared = self._session.locks, name.endswith("_shared")
        if name == "pg_advisory_unlock_all":
            result = yield from locks.unlock_all()
        elif "unlock" in name:
            if not (result := (yield from locks.unlock(key, is_shared))):
                self._session.warn(f"you don't own a lock of type {'ShareLock' if is_shared else 'ExclusiveLock'}")
        else:
            timeout = seconds_of(state.setting("lock_timeout"))
            depth = len(state.savepoints) if "xact" in name else None
            result = yield from locks.acquire(key, is_shared, depth, "try" not in name, timeout)
        self._results.setdefault((name, key), []).append(result)
