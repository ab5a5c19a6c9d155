"""Fork handlers that make a child process release the resources of its parent's database.

A forked child shares its parent's sockets, files and locks, but has only the thread that called fork. Objects that hold
such resources add themselves to `fork_registry`.
"""

import _thread
import gc
import logging  # noqa: F401  (a fork must wait for `fork_lock` before the handler of logging takes that module's lock)
import os
import sys
import threading
from typing import Any, Protocol, cast
from weakref import WeakSet

from argosy.node.base import green
from argosy.node.base.interrupts import CODEC_FUNCTIONS, find_frame

POLL_SECONDS = 0.001
POLLS_MAX = 1_000


class ForkAware(Protocol):
    """An object with resources that a forked child must not use, such as a driver or a store."""

    def release_after_fork(self) -> None:
        """Make the object unusable in the child, without affecting the parent."""
        ...


class Pausable(Protocol):
    """An object with background threads that a fork must not catch in the middle of their work."""

    def pause_for_fork(self) -> None:
        """Wait until the threads are idle. They must stay idle until the caller releases `fork_lock`."""
        ...


fork_registry: WeakSet[ForkAware] = WeakSet()
pause_registry: WeakSet[Pausable] = WeakSet()  # Change it only under `fork_lock`.
# A fork waits for this lock. A background thread holds it while it has descriptors that are not registered yet.
fork_lock = threading.RLock()


def holds_fork_lock() -> bool:
    """Return whether the calling thread holds `fork_lock`."""
    return bool(cast(Any, fork_lock)._is_owned())


def _is_codec_running() -> bool:
    # In Python 3.11, reading a frame can start a collection, during which the frame's thread can run and free it.
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        frames = sys._current_frames()
        del frames[green.original(_thread, "get_ident", lambda: _thread.get_ident)()]
        return any(find_frame(each, CODEC_FUNCTIONS.__contains__) for each in frames.values())
    finally:
        if was_enabled:
            gc.enable()


def _wait_for_codec() -> None:
    """Wait until no other thread is in cbor2, which can hold a lock that the child would never see released."""
    for _ in range(POLLS_MAX):
        if not _is_codec_running():
            return
        threading.Event().wait(POLL_SECONDS)


def _prepare() -> None:
    fork_lock.acquire()
    for each in list(pause_registry):
        each.pause_for_fork()
    _wait_for_codec()


def _release_all() -> None:
    """Release all registered objects, and clear the registry so that a grandchild does not release them again."""
    cast(Any, fork_lock)._at_fork_reinit()
    resources = list(fork_registry)
    fork_registry.clear()
    pause_registry.clear()
    for each in resources:
        each.release_after_fork()


os.register_at_fork(before=_prepare, after_in_parent=fork_lock.release, after_in_child=_release_all)
