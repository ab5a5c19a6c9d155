"""Fork handlers that make a child process release the resources of its parent's database.

A forked child shares its parent's sockets, files and locks, but has only the thread that called fork. Objects that hold
such resources add themselves to `fork_registry`.

A fork from C, as in uWSGI, runs none of Python's handlers. Every entry into a database therefore calls `notice_fork`.
That needs no system call where the kernel can wipe a page in the child. Elsewhere it compares the process id.
"""

import _thread
import mmap
import os
import sys
import threading
from importlib import import_module
from types import FrameType
from typing import Any, Protocol, cast
from weakref import WeakSet

from argosy.node.base import green
from argosy.node.base.interrupts import CODEC_FUNCTIONS, find_frame
from argosy.node.base.threads import own_threads

POLL_SECONDS = 0.001
POLLS_MAX = 1_000
MADV_WIPEONFORK = 18  # Linux has it since 4.14, but Python's `mmap` lacks the name.
INVALID_ADVICE = -1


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


class _Registry(WeakSet[ForkAware]):
    """The objects of the process `pid`."""

    pid = os.getpid()

    def add(self, item: ForkAware) -> None:
        """Add an object, which a fork that is noticed later must not mistake for one of the parent's."""
        if self.pid != os.getpid():
            notice_fork()
        super().add(item)


def _accepts(page: mmap.mmap, advice: int) -> bool:
    try:
        page.madvise(advice)
    except OSError:
        return False
    return True


def _page_wiped_on_fork() -> mmap.mmap | None:
    """Return a page that the kernel fills with zeros in a forked child, or None if it cannot do that."""
    if sys.platform != "linux":
        return None
    page = mmap.mmap(-1, mmap.PAGESIZE, flags=mmap.MAP_PRIVATE)
    # An emulator may accept all advice and follow none, so it must refuse an invalid one.
    return page if not _accepts(page, INVALID_ADVICE) and _accepts(page, MADV_WIPEONFORK) else None


_wiped_page = _page_wiped_on_fork()
# Its first byte is 1 only while `notice_fork` has nothing to do. The hottest paths test it to save that call.
unforked = bytearray(1) if _wiped_page is None else _wiped_page
unforked[0] = _wiped_page is not None
fork_registry = _Registry()
pause_registry: WeakSet[Pausable] = WeakSet()  # Change it only under `fork_lock`.
# A fork waits for this lock. A background thread holds it while it has descriptors that are not registered yet.
fork_lock = threading.RLock()
_inherited: list[ForkAware] = []  # the parent's objects that are not released yet
_released_pid = os.getpid()  # the last process that has released all that it inherited
_release_locks: "dict[int, threading.RLock]" = {}  # by process, because a child could inherit a lock that is held


def notice_fork() -> None:
    """Release the parent's resources if this process has been forked without Python's handlers.

    Other threads wait for that. A finalizer or signal handler that interrupts it does the rest of the work itself.
    """
    if not unforked[0] and (pid := os.getpid()) != _released_pid:
        with _release_locks.setdefault(pid, threading.RLock()):
            if fork_registry.pid != pid:
                _disown_all()
            _release_inherited()


def holds_fork_lock() -> bool:
    """Return whether the calling thread holds `fork_lock`."""
    return bool(cast(Any, fork_lock)._is_owned())


def _holds_hidden_lock(frame: FrameType) -> bool:
    """Return whether a thread is in cbor2, or in an import that Argosy has begun."""
    importer = find_frame(frame, lambda code: code.co_name == "_find_and_load")
    while importer is not None and not importer.f_globals.get("__name__", "").startswith("argosy."):
        importer = importer.f_back
    return importer is not None or find_frame(frame, CODEC_FUNCTIONS.__contains__) is not None


def _is_hidden_lock_held() -> bool:
    frames = sys._current_frames()
    del frames[green.original(_thread, "get_ident", lambda: _thread.get_ident)()]
    return any(_holds_hidden_lock(each) for each in frames.values())


def _wait_for_hidden_locks() -> None:
    """Wait until no other thread is in cbor2 or in an import, whose locks the child would never see released."""
    for _ in range(POLLS_MAX):
        if not _is_hidden_lock_held():
            return
        threading.Event().wait(POLL_SECONDS)


def _prepare() -> None:
    notice_fork()
    fork_lock.acquire()
    for each in list(pause_registry):
        each.pause_for_fork()
    _wait_for_hidden_locks()


def _disown_all() -> None:
    """Empty the registries, so that they hold only the child's own objects from now on."""
    cast(Any, fork_lock)._at_fork_reinit()
    _inherited.extend(fork_registry)
    fork_registry.clear()
    pause_registry.clear()
    own_threads.clear()
    fork_registry.pid = os.getpid()


def _release_inherited() -> None:
    global _released_pid
    while _inherited:
        _inherited.pop().release_after_fork()
    _released_pid = os.getpid()
    unforked[0] = _wiped_page is not None


def _release_all() -> None:
    _disown_all()
    _release_inherited()


import_module("logging")  # A fork must wait for `fork_lock` before the handler of logging takes that module's lock.
os.register_at_fork(before=_prepare, after_in_parent=fork_lock.release, after_in_child=_release_all)
