"""A lock that serializes calls from threads, and never deadlocks a signal handler or a finalizer.

Signal handlers and finalizers run in the middle of whatever their thread is doing. If that thread holds a lock, or runs
a node's event loop for other threads, then the holder of the lock that they want may be waiting for them.
"""

import sys
import threading
from collections.abc import Callable
from types import FrameType
from typing import Any

from argosy.node.base.fork import fork_registry, holds_fork_lock, notice_fork, unforked
from argosy.node.base.interrupts import deferred_errors, find_frame, raise_deferred
from argosy.node.base.threads import in_own_thread
from argosy.node.drivers.blocking import REENTRANT_CALL_MESSAGE, NestedCall


class CallLock:
    """A lock that is held for the duration of one function call.

    `forks` counts the forks between the process that created the lock and this one.
    """

    def __init__(self) -> None:
        self._lock: Any = threading.RLock()  # It is never entered twice, but unlike a plain lock it knows its owner.
        self.forks = 0
        fork_registry.add(self)

    def call[*Arguments, T](self, function: Callable[[*Arguments], T], *arguments: *Arguments) -> T:
        """Call `function` under the lock and return its result.

        Raises RuntimeError, without calling it, if waiting for the lock could deadlock.
        """
        if not unforked[0]:
            notice_fork()
        lock = self._lock
        if lock._is_owned():
            raise NestedCall(REENTRANT_CALL_MESSAGE)
        try:  # An interrupt can arrive right after the lock is acquired, so that happens inside this block.
            if not lock.acquire(False):
                if is_nested(sys._getframe(1)):
                    raise NestedCall(REENTRANT_CALL_MESSAGE)
                lock.acquire()
            return function(*arguments)
        finally:
            try:
                lock.release()
            except RuntimeError:  # The lock was not acquired.
                pass
            if deferred_errors:
                raise_deferred()

    def release_after_fork(self) -> None:
        """Replace the lock in a forked child, where its holder does not exist."""
        self._lock = threading.RLock()
        self.forks += 1
        fork_registry.add(self)


def is_nested(frame: FrameType) -> bool:
    """Return whether `frame` interrupts work that other threads may be waiting for.

    That is a call of any `CallLock` or of a database, or anything that a database's background thread does.
    """
    notice_fork()
    if in_own_thread() or holds_fork_lock():
        return True
    return find_frame(frame) is not None or find_frame(frame, lambda code: code is CallLock.call.__code__) is not None
