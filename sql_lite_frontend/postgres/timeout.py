"""`statement_timeout` for a session that has no gateway to run its timer."""

from argosy.node.base.coroutine import Coro, Signal, Spawn, Wait
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.session import PostgresSession


class _Outcome:
    """The result or the error of an instruction that runs in the background."""

    def __init__(self) -> None:
        self.value: object = None
        self.error: Exception | None = None
        self.is_ready = Signal()

    def perform(self, instruction: object) -> Coro[None]:
        """Execute an instruction, and set `is_ready`."""
        try:
            self.value = yield instruction
        except Exception as error:
            self.error = error
        self.is_ready.set()


def with_timeout[T](session: PostgresSession, statement: Coro[T]) -> Coro[T]:
    """Return a coroutine that runs a statement, and raises 57014 at the session's timeout unless it is committing."""
    seconds = session.state.settings.statement_timeout
    return _run_for(seconds, session, statement) if seconds else statement


def _run_for[T](seconds: float, session: PostgresSession, statement: Coro[T]) -> Coro[T]:
    """Step the statement here, where Ctrl-C reaches it. Only its waits run in the background."""
    now = session.engine.now
    deadline = now() + seconds
    outcome = _Outcome()
    try:
        while True:
            try:
                instruction = statement.send(outcome.value) if outcome.error is None else statement.throw(outcome.error)
            except StopIteration as end:
                result: T = end.value
                return result
            outcome = _Outcome()
            yield Spawn(outcome.perform(instruction), is_awaited=True)
            while not outcome.is_ready.is_set and now() < deadline:
                yield from Wait(outcome.is_ready, deadline - now())
            if now() >= deadline:
                if session.interrupt(_timeout_error()):
                    raise _timeout_error()
                yield from Wait(outcome.is_ready)
    finally:
        outcome.error = None  # The error's traceback refers to this frame.
        statement.close()


def _timeout_error() -> SqlError:
    return SqlError("57014", "canceling statement due to statement timeout")
