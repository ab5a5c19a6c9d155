"""Deferral of exceptions from signal handlers, such as Ctrl-C, while a thread drives a node or a connection.

An exception in the middle of a step stops the node, because its state is then unknown. An exception from a signal
handler therefore waits for the end of the step, and then cancels the current call (node/drivers/blocking.py). Two kinds
of SIGINT handler are left unwrapped, because event loops check that their own is installed: trio's, and any
`functools.partial`, which asyncio uses.

Uninterruptible methods are recognized by inspecting the stack when a signal arrives, so they cost nothing otherwise.
An exception that finds no call to cancel is raised when the entry point ends. Elsewhere, a timer repeats the signal.
"""

import ctypes
import os
import signal
import sys
import threading
from collections.abc import Callable
from functools import partial
from traceback import walk_tb
from types import CodeType, FrameType
from typing import Any, Protocol
from weakref import WeakSet

from argosy.node.base import codec, green

REDELIVERY_SECONDS = 0.001  # The delay before a signal that hit short uninterruptible code is sent again.
SIGACTION_BYTES = 512  # more than `struct sigaction` takes on any platform
DEFAULT_INT_HANDLER = signal.default_int_handler
TIMER_SIGNALS = (signal.SIGALRM, signal.SIGVTALRM, signal.SIGPROF)
DEFERRED_SIGNALS = (
    signal.SIGINT,
    *TIMER_SIGNALS,
    signal.SIGTERM,
    signal.SIGHUP,
    signal.SIGQUIT,
    signal.SIGUSR1,
    signal.SIGUSR2,
)
CODEC_FUNCTIONS = frozenset(
    each.__code__ for each in (codec.encode_plain, codec.decode_plain, codec.encode_object, codec.decode_object)
)
_WEAKSET_CALLBACK: CodeType = vars(WeakSet())["_remove"].__code__  # Python calls this when a member is collected.
_uninterruptible_code: set[CodeType] = set()
_cleanup_code: set[CodeType] = {_WEAKSET_CALLBACK}
_sigaction = ctypes.CDLL(None).sigaction
# The public `signal.getsignal` takes ten times as long.
_get_handler: Callable[[int], Any] = vars(signal)["_signal"].getsignal


class Cancellable(Protocol):
    """A call that can wait for long, so that an exception must end it instead of waiting for its end."""

    def cancel(self, error: BaseException) -> None:
        """Make the call raise `error` as soon as that is safe."""


running_calls: dict[int, Cancellable] = {}  # the innermost call of each thread, by the thread's id
deferred_errors: "dict[DeferredHandler, BaseException]" = {}  # the exceptions that the main thread has yet to raise


def cancel_call(thread: int, error: BaseException) -> bool:
    """Cancel the running call of a thread, and return whether it has one."""
    call = running_calls.get(thread)
    if call is not None:
        call.cancel(error)
    return call is not None


def uninterruptible[Method: Callable[..., Any]](method: Method) -> Method:
    """Mark a method that signal handlers must not interrupt."""
    _uninterruptible_code.add(method.__code__)
    return method


def like_finalizer[Method: Callable[..., Any]](method: Method) -> Method:
    """Mark a cleanup for which a handler's exception waits. Unlike an uninterruptible method, it may make calls."""
    _cleanup_code.add(method.__code__)
    return method


def find_frame(
    frame: FrameType | None, matches: Callable[[CodeType], bool] = _uninterruptible_code.__contains__
) -> FrameType | None:
    """Return the innermost frame from `frame` outwards whose code matches, by default an uninterruptible method."""
    while frame is not None and not matches(frame.f_code):
        frame = frame.f_back
    return frame


def _swallows_exceptions(code: CodeType) -> bool:
    """Return whether an exception raised inside this code may be lost, as in cbor2 or a finalizer."""
    return code in CODEC_FUNCTIONS or code in _cleanup_code or code.co_name == "__del__"


class DeferredHandler:
    """A wrapper that delays a signal handler's exception until it is safe, or cancels the current call with it."""

    def __init__(self, wrapped: Callable[[int, FrameType | None], Any]) -> None:
        self.wrapped = wrapped
        self._is_repeating = False

    def __call__(self, signum: int, frame: FrameType | None) -> None:
        """Run the wrapped handler, or raise the exception that was deferred earlier."""
        inner = find_frame(frame, _swallows_exceptions) or find_frame(frame)
        pending = deferred_errors.pop(self, None)
        is_repeat, self._is_repeating = self._is_repeating, False
        try:
            if pending is not None:
                raise pending
            if not is_repeat:  # Otherwise its exception was raised while the signal was under way.
                self.wrapped(signum, frame)
        except BaseException as error:
            # Under gevent, a handler can run in a background thread, or in the call of any greenlet.
            if green.is_active() and (inner is not None or green.is_own_greenlet()):
                green.raise_in_main(error)
                return
            if inner is None:
                raise
            if cancel_call(threading.get_ident(), error):
                return
            deferred_errors[self] = error
            threading.Timer(REDELIVERY_SECONDS, self._redeliver, (threading.get_ident(), signum)).start()

    def _redeliver(self, thread: int, signum: int) -> None:
        """Send the signal again, unless it is a timer signal whose handler has been replaced meanwhile.

        Such a signal would reach an unrelated handler or terminate the program.
        """
        is_installed = _get_handler(signum) is self
        if self not in deferred_errors:  # The exception has been raised meanwhile.
            return
        self._is_repeating = is_installed
        if not is_installed:
            del deferred_errors[self]
        if is_installed or signum not in TIMER_SIGNALS:
            signal.pthread_kill(thread, signum)


_deferred_int_handler = DeferredHandler(DEFAULT_INT_HANDLER)
# The handler types that are not wrapped: this module's, SIG_DFL and SIG_IGN, and handlers installed from C.
_NOT_DEFERRED = (DeferredHandler, int, type(None))
# The handlers of `DEFERRED_SIGNALS` when they last needed no wrapping. Comparing is much faster than examining them.
_settled_handlers: list[object] = []


def raise_deferred_interrupt() -> None:
    """Raise a Ctrl-C that is being deferred. Long uninterruptible work calls this where it can stop safely."""
    if _is_main_thread() and _deferred_int_handler in deferred_errors:
        raise deferred_errors.pop(_deferred_int_handler)


def raise_deferred() -> None:
    """Raise a deferred exception at the end of an entry point, unless that runs inside other uninterruptible code.

    Hot paths test `deferred_errors` first. No call may follow, since Python would run signal handlers there.
    """
    outer = sys._getframe(1).f_back
    is_safe = _is_main_thread() and not find_frame(outer) and not find_frame(outer, _swallows_exceptions)
    if is_safe and deferred_errors:
        raise deferred_errors.popitem()[1]


def is_from_handler(error: BaseException) -> bool:
    """Return whether a wrapped signal handler has raised an exception, which must then reach the program as it is."""
    return any(frame.f_code is DeferredHandler.__call__.__code__ for frame, _ in walk_tb(error.__traceback__))


def defer_signals() -> None:
    """Wrap the installed signal handlers. This runs before each call, since a program may have just set a timeout."""
    global _settled_handlers
    if [*map(_get_handler, DEFERRED_SIGNALS)] == _settled_handlers:
        return
    _swap_int_handler(DEFAULT_INT_HANDLER, _deferred_int_handler)
    for signum in DEFERRED_SIGNALS:
        handler = _get_handler(signum)
        if (
            type(handler) not in _NOT_DEFERRED
            and _is_main_thread()
            and not (signum == signal.SIGINT and _is_event_loop_handler(handler))
        ):
            _replace_handler(signum, DeferredHandler(handler))
    handlers = [*map(_get_handler, DEFERRED_SIGNALS)]
    if all(type(each) in _NOT_DEFERRED for each in handlers):
        _settled_handlers = handlers


def restore_signals() -> None:
    """Unwrap the signal handlers until the next `defer_signals`, except those with a pending exception."""
    _swap_int_handler(_deferred_int_handler, DEFAULT_INT_HANDLER)
    for signum in DEFERRED_SIGNALS:
        handler = _get_handler(signum)
        if type(handler) is DeferredHandler and handler not in deferred_errors and _is_main_thread():
            _replace_handler(signum, handler.wrapped)
    if signal.default_int_handler is _deferred_int_handler and _is_main_thread():  # The program has set its own since.
        vars(signal)["default_int_handler"] = DEFAULT_INT_HANDLER


def _replace_handler(signum: int, handler: Callable[[int, FrameType | None], object]) -> None:
    """Replace one Python handler with another, and leave the kernel's action for the signal as it is.

    `signal.signal` alone would undo `siginterrupt`, and remove a handler that a C library has put before Python's.
    """
    action = ctypes.create_string_buffer(SIGACTION_BYTES)
    is_saved = _sigaction(signum, None, action) == 0
    signal.signal(signum, handler)
    if is_saved:
        _sigaction(signum, action, None)


def _swap_int_handler(old: Any, new: Any) -> None:
    """Replace the SIGINT handler, and also `signal.default_int_handler`.

    asyncio and trio install their own handler only if they find the one of that name.
    """
    if _get_handler(signal.SIGINT) is old and _is_main_thread():
        _replace_handler(signal.SIGINT, new)
        vars(signal)["default_int_handler"] = new


def _is_event_loop_handler(handler: Any) -> bool:
    return type(handler) is partial or str(getattr(handler, "__module__", "")).startswith("trio.")


def _is_main_thread() -> bool:
    if green.is_active():
        return threading.get_native_id() == os.getpid()
    return threading.current_thread() is threading.main_thread()
