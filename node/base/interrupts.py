"""Ctrl-C, and whatever else comes in the middle of a thread's work, while it moves a node or a connection.

An exception in the middle of a step ends the node: nobody could say what was done. So what handlers of signals raise,
Python's own of Ctrl-C and those of the program, waits for the step's end, and ends the call. Only for Ctrl-C two kinds
stay as they are: those of event loops, which look for theirs, and any `functools.partial`, as asyncio's is.
Owns who is within such a method, which its frames say: so it costs nothing before it is asked.
Does not own how a call is given up (node/drivers/blocking.py).
"""

import signal
import threading
from collections.abc import Callable
from functools import partial
from types import CodeType, FrameType
from typing import Any, TypeVar
from weakref import WeakSet

from argosy.node.base import codec

REDELIVERY_SECONDS = 0.001  # after an interrupt in the middle of what does not take long
DEFAULT_INT_HANDLER = signal.default_int_handler
TIMER_SIGNALS = (signal.SIGALRM, signal.SIGVTALRM, signal.SIGPROF)  # of time
DEFERRED_SIGNALS = (
    signal.SIGINT,
    *TIMER_SIGNALS,
    signal.SIGTERM,
    signal.SIGHUP,
    signal.SIGQUIT,
    signal.SIGUSR1,
    signal.SIGUSR2,
)
CODEC_FUNCTIONS = frozenset(each.__code__ for each in (codec.encode_plain, codec.decode_plain))
Method = TypeVar("Method", bound=Callable[..., Any])
_WEAKSET_CALLBACK: CodeType = vars(WeakSet())["_remove"].__code__  # called when a member has ended
_uninterruptible_code: set[CodeType] = set()
_get_handler: Callable[[int], Any] = vars(signal)["_signal"].getsignal  # the public one takes ten times as long


def uninterruptible(method: Method) -> Method:
    """Mark a method that has to come to its end. If it runs a flow it has a `call`, which can be given up."""
    _uninterruptible_code.add(method.__code__)
    return method


def find_frame(
    frame: FrameType | None, matches: Callable[[CodeType], bool] = _uninterruptible_code.__contains__
) -> FrameType | None:
    """The innermost of these methods, or of those that have to come to their end, in which this frame runs."""
    while frame is not None and not matches(frame.f_code):
        frame = frame.f_back
    return frame


def _swallows_exceptions(code: CodeType) -> bool:
    """May what is raised within this go nowhere? By cbor2, or by Python where an object ends."""
    return code in CODEC_FUNCTIONS or code is _WEAKSET_CALLBACK or code.co_name == "__del__"


class DeferredHandler:
    """A handler whose exception comes as soon as it can: within a call that gives the call up."""

    def __init__(self, wrapped: Callable[[int, FrameType | None], Any]) -> None:
        self.wrapped = wrapped
        self.pending: BaseException | None = None

    def __call__(self, signum: int, frame: FrameType | None) -> None:
        """The signal has come, or comes again for what was raised too early."""
        inner = find_frame(frame, _swallows_exceptions) or find_frame(frame)
        call = inner and inner.f_locals.get("call")
        pending, self.pending = self.pending, None
        try:
            if pending is not None:
                raise pending
            self.wrapped(signum, frame)
        except BaseException as error:
            if inner is None or (call is not None and call.returned):
                raise
            if call is not None:
                inner.f_locals["self"].cancel(call, error)
                return
            self.pending = error
            threading.Timer(REDELIVERY_SECONDS, self._redeliver, (threading.get_ident(), signum)).start()

    def _redeliver(self, thread: int, signum: int) -> None:
        """Not where a time limit has been taken off meanwhile: its signal would meet another, or end the program."""
        if signum not in TIMER_SIGNALS or _get_handler(signum) is self:
            signal.pthread_kill(thread, signum)
        else:
            self.pending = None


_deferred_int_handler = DeferredHandler(DEFAULT_INT_HANDLER)
# types of handlers: ours, the system's, and those that are not Python's
_NOT_DEFERRED = (DeferredHandler, int, type(None))


def defer_signals() -> None:
    """From now on exceptions of handlers wait for these methods. Said before each call: then time limits are set."""
    _swap_int_handler(DEFAULT_INT_HANDLER, _deferred_int_handler)
    for signum in DEFERRED_SIGNALS:
        handler = _get_handler(signum)
        if (
            type(handler) not in _NOT_DEFERRED
            and _is_main_thread()
            and not (signum == signal.SIGINT and _is_event_loop_handler(handler))
        ):
            signal.signal(signum, DeferredHandler(handler))


def restore_signals() -> None:
    """The handlers are as they were, until somebody holds them again; but for one that has still something to raise."""
    _swap_int_handler(_deferred_int_handler, DEFAULT_INT_HANDLER)
    for signum in DEFERRED_SIGNALS:
        handler = _get_handler(signum)
        if type(handler) is DeferredHandler and handler.pending is None and _is_main_thread():
            signal.signal(signum, handler.wrapped)


def _swap_int_handler(old: Any, new: Any) -> None:
    """Also by name: asyncio and trio set handlers of their own only where they find `signal.default_int_handler`."""
    if _get_handler(signal.SIGINT) is old and _is_main_thread():
        signal.signal(signal.SIGINT, new)
        vars(signal)["default_int_handler"] = new


def _is_event_loop_handler(handler: Any) -> bool:
    return type(handler) is partial or str(getattr(handler, "__module__", "")).startswith("trio.")


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()
