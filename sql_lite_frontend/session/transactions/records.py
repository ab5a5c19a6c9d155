"""The records that a session's transactions work with."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NamedTuple

from argosy.node.base.codec import FastStruct
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.session_state import SessionState
from argosy.sql.session.loading import Body, StorageAttempts
from argosy.sql.session.resources import EngineResources


class Rules(NamedTuple):
    """The points in which the transactions of the two dialects differ."""

    survives_deadlock: bool  # whether a savepoint can undo the statement that a deadlock has failed
    retries_blocks: bool  # whether a block may begin again, and its commit looks up an unknown outcome


ARGOSY_RULES: Final = Rules(survives_deadlock=False, retries_blocks=False)
POSTGRES_RULES: Final = Rules(survives_deadlock=True, retries_blocks=True)


class Work[T](FastStruct):
    """A statement, or a step of one, for `Transactions.run`.

    1. A read-only transaction refuses work that `writes`. Outside a transaction, the work is committed and retried if
       it `writes` or `commits`, and can create storage if it has `storage`.
    2. `params` is None unless the client gets the result. `check` can refuse the result before any commit.
    """

    body: Body[T]
    text: str = ""
    writes: bool = False
    commits: bool = False
    storage: StorageAttempts | None = None
    params: tuple[object, ...] | None = None
    check: Callable[[T], None] | None = None


@dataclass(slots=True)
class Usage:
    """The number of transaction blocks that a session has opened, explicit or not, and of attempts that it repeated."""

    transactions: int = 0
    retries: int = 0


@dataclass(slots=True)
class Cancellation:
    """The `error` with which a client wants its running statement to end.

    `is_committing` is true from the start of a commit until it is aborted or the next statement starts, except while
    it waits for a lock. The coroutine must not be closed then, because the client would be told that a committed
    transaction was cancelled.
    """

    error: SqlError | None = None
    is_committing: bool = False

    def enter(self, is_committing: bool) -> None:
        """Note whether a commit is under way from now on. Raises the error if it could not stop the coroutine."""
        if (error := self.error) is not None:
            self.clear()
            try:
                raise error
            finally:
                del error  # The error's traceback refers to this frame.
        self.is_committing = is_committing

    def on_commit_wait(self, is_waiting: bool) -> None:
        """Let a commit be cancelled while it waits for a lock, also by a request that came during its last attempt."""
        self.enter(is_committing=not is_waiting)

    def clear(self) -> None:
        """Forget the commit, and any request that came too late for it."""
        self.error = None
        self.is_committing = False


class Client(NamedTuple):
    """The things that all transactions of a session share."""

    engine: EngineResources
    session: SessionState
    rules: Rules
    usage: Usage
    cancellation: Cancellation
