"""The database that `argosy.open` and `argosy.connect` return."""

import sys
import threading
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, suppress
from types import TracebackType
from typing import TYPE_CHECKING, NoReturn, Self

from argosy.api.sync import Database
from argosy.node.base.errors import DirectoryInUse, NodeError
from argosy.node.base.fork import fork_registry, notice_fork, unforked
from argosy.node.base.interrupts import defer_signals, raise_deferred, restore_signals, uninterruptible
from argosy.node.base.threads import in_own_thread
from argosy.node.drivers.blocking import OWN_THREAD_MESSAGE, NestedCall
from argosy.node.drivers.event_loop import CLOSED_MESSAGE
from argosy.runtime.handles.resources import Resources, close_unreachable, refuse_unsafe_forks
lazy from argosy.api.asynchronous import AsyncDatabase

ENTERED_MESSAGE = "this context manager can be entered only once; call the function that created it again"
ASYNC_MESSAGE = (
    "this database was entered with `async with`; use the object after `as`, which is closed at the end of the block"
)
OpenSync = Callable[[], AbstractContextManager[Database]]
OpenAsync = Callable[[], "AbstractAsyncContextManager[AsyncDatabase]"]


class DatabaseHandle(Database):
    """A database that its user closes, with `close` or at the end of a `with` block.

    `async with` gives an `AsyncDatabase` instead. A database that is not closed loses nothing. It is closed when
    nothing refers to it any more, or when the process exits.
    """

    if not TYPE_CHECKING:
        # The methods of `Database` reach the open database through these, so their first use in a process opens it.

        @property
        def _core(self):
            return (self._bound if unforked[0] and self._is_bound else self._bind())._core

        @property
        def _runner(self):
            return (self._bound if unforked[0] and self._is_bound else self._bind())._runner

        @property
        def _twin(self):
            return (self._bound if unforked[0] and self._is_bound else self._bind())._twin

    @uninterruptible
    def __init__(self, open_sync: OpenSync, open_async: OpenAsync, reconnects: bool, eager: bool) -> None:
        """Open the sync API now if `eager` is set. With `reconnects`, a forked child opens it again at first use."""
        self._open_sync, self._open_async, self._reconnects = open_sync, open_async, reconnects
        self._state_lock = threading.RLock()
        self._opened: tuple[Resources, Database] | None = None
        self._async_manager: AbstractAsyncContextManager[AsyncDatabase] | None = None
        self._bound: Database | None = None  # It is set once the sync API has been used.
        self._is_bound = False  # whether `_bound` belongs to this process, as of the last fork that was noticed
        self._entered = self._closed = False
        fork_registry.add(self)
        if eager:
            self._ensure_open()
        try:
            raise_deferred()
        except BaseException:
            self.close()
            raise

    @uninterruptible
    def _ensure_open(self) -> Database:
        _refuse_own_thread()
        with self._state_lock:
            if self._async_manager is not None:
                raise RuntimeError(ASYNC_MESSAGE)
            while self._opened is None:
                if self._closed:
                    raise NodeError(CLOSED_MESSAGE)
                refuse_unsafe_forks()
                defer_signals()
                resources = Resources(self._open_sync())
                try:
                    self._opened = resources, resources.open()
                except BaseException as error:
                    restore_signals()
                    if not (isinstance(error, DirectoryInUse) and close_unreachable(error)):
                        raise
            return self._opened[1]

    def _bind(self) -> Database:
        """Open the sync API if necessary, and return its database for this process."""
        notice_fork()
        if self._is_bound and self._bound is not None:
            return self._bound
        _refuse_own_thread()
        with self._state_lock:
            self._bound = self._ensure_open()
            self._is_bound = True
            return self._bound

    @uninterruptible
    def close(self) -> None:
        """Close the database. Operations in other threads fail with `NodeError`. Closing it again does nothing."""
        notice_fork()
        if in_own_thread():  # Closing may have to wait for this thread.
            threading.Thread(target=self.close, name="argosy end", daemon=False).start()
            return
        defer_signals()
        try:
            with self._state_lock:
                if self._async_manager is not None and not self._closed:
                    raise RuntimeError(ASYNC_MESSAGE)
                self._closed, opened = True, self._opened
            if opened is not None:
                opened[0].close()
        finally:
            restore_signals()
            raise_deferred()

    def release_after_fork(self) -> None:
        """Forget the parent's connection in a forked child, so that the next use makes a new one."""
        self._state_lock = threading.RLock()
        fork_registry.add(self)
        self._is_bound = False
        if self._reconnects:
            self._opened = None

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "an open database cannot be copied or sent to another process; call argosy.open(path, shared=True) or "
            "argosy.connect(...) in that process"
        )

    def _check_can_enter(self) -> None:
        if self._entered:
            raise RuntimeError(ENTERED_MESSAGE)
        if self._closed:
            raise NodeError(CLOSED_MESSAGE)

    @uninterruptible
    def __enter__(self) -> Self:
        self._check_can_enter()
        self._bind()
        self._entered = True
        try:
            raise_deferred()
        except BaseException:
            self.close()
            raise
        return self

    @uninterruptible
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
        raise_deferred()

    async def __aenter__(self) -> "AsyncDatabase":
        self._check_can_enter()
        if self._bound is not None:
            raise RuntimeError(
                "this database is already in use through the sync API; close it, and write `async with "
                "argosy.open(...) as db:` or `async with argosy.connect(...) as db:`"
            )
        self._entered = True
        self.close()  # The handle may have been opened before the event loop started.
        self._opened = None
        while True:
            self._async_manager = manager = self._open_async()
            try:
                database = await manager.__aenter__()
            except DirectoryInUse as error:
                if not close_unreachable(error):
                    raise
            else:
                self._closed = False
                return database

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        assert self._async_manager is not None, "__aexit__ requires a matching __aenter__"
        self._closed = True
        await self._async_manager.__aexit__(kind, error, trace)


class _LazyHandle(DatabaseHandle):
    """A handle that was created under an event loop. Other handles must not look awaitable to frameworks."""

    def __await__(self) -> NoReturn:
        raise TypeError(
            "argosy.open and argosy.connect cannot be awaited; write `async with argosy.open(...) as db:`, or enter "
            "the result through a contextlib.AsyncExitStack to keep it open beyond one block"
        )


def _refuse_own_thread() -> None:
    if in_own_thread():
        raise NestedCall(OWN_THREAD_MESSAGE)


def make_handle(open_sync: OpenSync, open_async: OpenAsync, reconnects: bool) -> DatabaseHandle:
    """Return a handle that is open, unless an event loop runs in this thread and `async with` may follow."""
    if _in_event_loop():
        return _LazyHandle(open_sync, open_async, reconnects, eager=False)
    return DatabaseHandle(open_sync, open_async, reconnects, eager=True)


def _in_event_loop() -> bool:
    """Return whether asyncio or trio runs in this thread, without importing either."""
    with suppress(KeyError, AttributeError, RuntimeError):
        return sys.modules["asyncio"].get_running_loop() is not None
    with suppress(KeyError, AttributeError, RuntimeError):
        return sys.modules["trio"].lowlevel.current_trio_token() is not None
    return False
