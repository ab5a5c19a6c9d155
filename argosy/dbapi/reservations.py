"""The return of reserved sequence values when the last connection of an engine closes.

The next connection then continues the sequences without a gap, also after the directory has been reopened.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from weakref import WeakKeyDictionary

from argosy.api.sync import Database
from argosy.dbapi.lock import CallLock, is_nested
from argosy.node.base.errors import ArgosyError, NodeError
from argosy.node.base.fork import notice_fork
from argosy.sql.session.session import SqlEngine

_users: WeakKeyDictionary[SqlEngine, set[CallLock]] = WeakKeyDictionary()  # A connection is known by its lock.


def register(engine: SqlEngine, database: Database, lock: CallLock, leave: Callable[[], object]) -> Callable[[], None]:
    """Count a connection as a user of `engine`, and return the function that ends that and then calls `leave`."""
    users = _users.setdefault(engine, set())
    users.add(lock)

    def unregister() -> None:
        notice_fork()
        users.discard(lock)
        try:
            # After a fork the parent still uses the values. A finalizer that interrupts a call must not wait.
            if not users and not lock.forks and engine.counters.has_unused and not is_nested(sys._getframe()):
                with suppress(ArgosyError, NodeError, OSError):
                    database.runner.run(engine.counters.give_back())
        finally:
            leave()

    return unregister
