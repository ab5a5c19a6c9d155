"""The state of a SQL transaction besides its key-value writes, and the savepoints that restore it."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.functions.environment import Environment, Sources
from argosy.txn.client.transaction import KvTransaction

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class PendingWork:
    """The work that a transaction leaves for its commit or for afterwards. It is immutable, so a savepoint can keep it.

    `needs_cleanup` means that dropped data is to be purged, and `backfill` is the index that is still to be built.
    """

    needs_cleanup: bool = False
    backfill: Any = None


NO_WORK = PendingWork()


class TransactionState:
    """One attempt of a SQL transaction.

    `autocommit` is true if it consists of one statement outside BEGIN. `savepoints` holds those of the SAVEPOINT
    statement, oldest first.
    """

    def __init__(self, transaction: KvTransaction, autocommit: bool, sources: Sources) -> None:
        self.transaction = transaction
        self.autocommit = autocommit
        self._sources = sources
        self._start_time = None if autocommit else sources.clock()
        self.pending = NO_WORK
        self.savepoints: list[Any] = []
        self._undo_actions: list[Callable[[], None]] = []

    def environment(self) -> Environment:
        """Return the clock and the randomness for a statement that starts now."""
        environment = self._sources.environment(self._start_time)
        self._start_time = environment.transaction_time
        return environment

    def schedule(self, **work: Any) -> None:
        """Set fields of `pending`."""
        self.pending = replace(self.pending, **work)

    def on_undo(self, action: Callable[[], None]) -> None:
        """Call `action` if the enclosing `atomically` fails, or on a rollback to a savepoint that exists now.

        This is for effects outside the write buffer, such as rows that were loaded into unpublished storage.
        """
        self._undo_actions.append(action)

    def atomically(self, body: Coro[T]) -> Coro[T]:
        """Run `body`, and undo its writes and its pending work if it raises."""
        pending, undo_count = self.pending, len(self._undo_actions)
        try:
            return (yield from self.transaction.with_savepoint(body))
        except BaseException:
            self._undo(pending, undo_count)
            raise

    def _undo(self, pending: PendingWork, undo_count: int) -> None:
        self.pending = pending
        while len(self._undo_actions) > undo_count:
            self._undo_actions.pop()()
