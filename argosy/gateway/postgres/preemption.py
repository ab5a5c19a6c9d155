"""The turns of statements on the gateway's core, and pauses inside parsing, planning and SQL expressions.

A statement pauses between slices of rows. That does not help while it is planned, or if one call is slow, as a regular
expression can be. Each step of a connection therefore runs in a greenlet. A timer's signal handler suspends the
greenlet if the step has run for too long, and the step continues at its next turn (argosy/gateway/postgres/shares.py).
Both libraries for regular expressions run signal handlers during a match.

A step is suspended only inside a compiled expression, a built-in function or a `pausable` function, and never during
an import. That code changes nothing that statements share, so other statements cannot tell this pause from any other.

While only one user is active, its short statements are neither timed nor queued.
"""

import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import copy_context
from functools import partial
from types import FrameType
from typing import Final, NamedTuple, cast

from greenlet import getcurrent, greenlet

from argosy.gateway.postgres.shares import SHARED_TURN_SECONDS, ConnectionShare, Turns, UserShare
from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.sql.base.pausing import PAUSABLE, Threads, try_pause
from argosy.sql.base.stacks import Outcome, Stack
from argosy.sql.executor.spill.workspace import TURN_SECONDS, Workspace
from argosy.sql.expression.compiler import GENERATED_FILE

TICK_SECONDS: Final = 0.01  # of CPU time, so an idle process gets no signals
SHARED_SECONDS: Final = 1.0  # The core counts as shared for this long after it has passed from one user to another.
SWITCH_SECONDS: Final = 0.001  # After each system call, the event loop waits this long for a thread to yield.
# These hold locks or change shared state. Finalizers can bring them onto any stack.
_UNSAFE: Final = (
    f"{Stack.__module__}.", f"{Threads.__module__}.", "argosy.sql.base.memory.", "argosy.sql.session.",
    "argosy.gateway.", "argosy.node.", "argosy.ranges.", "argosy.txn.", "threading.", "trio.", "weakref.",
)  # fmt: skip
_FUNCTIONS: Final = ("argosy.sql.functions.", "argosy.sql.base.datatypes.text_search.")
_PURE_PACKAGES: Final = (
    "argosy.sql.base.", "argosy.sql.expression.", "heapq.", "json.", "re.", "regex.", "snowballstemmer.",
)  # fmt: skip
_FINISHED: Final = object()
_Step = tuple[Coro[None], object, BaseException | None]  # a coroutine, and the value or the error to resume it with


class _Suspension(NamedTuple):
    """The outcome of a step that has not ended, and that wants to continue after `seconds`."""

    seconds: float


def _run_steps(step: _Step | None) -> None:
    """Run steps for the parent greenlet, and return their outcomes. A new greenlet for each would be slow."""
    parent = getcurrent().parent
    assert parent is not None, "a greenlet runs this function"
    try_pause.set(_try_pause)
    while step is not None:
        outcome = [_run_step(*step)]
        step = None  # An idle greenlet must not keep a statement's memory.
        step = parent.switch(outcome.pop())


def _run_step(coroutine: Coro[None], value: object, error: BaseException | None) -> object:
    try:
        return coroutine.send(value) if error is None else coroutine.throw(error)
    except StopIteration:
        return _FINISHED
    except (Exception, GeneratorExit) as raised:
        return raised


def _can_suspend(frame: FrameType | None) -> bool:
    """Return whether a stack is in a pausable function, or in an expression or the pure code that one has called."""
    is_inside = False
    is_pure = True
    while frame is not None:
        module, code = f"{frame.f_globals.get('__name__')}.", frame.f_code
        if module.startswith("importlib."):
            return False
        if not is_inside:
            is_expression = code.co_filename == GENERATED_FILE or module.startswith(_FUNCTIONS)
            is_inside = id(code) in PAUSABLE or (is_pure and is_expression)
            if not is_inside and module.startswith(_UNSAFE):
                return False
            is_pure = is_pure and module.startswith(_PURE_PACKAGES)
        frame = frame.f_back
    return is_inside


def _suspend(seconds: float) -> None:
    current = getcurrent()
    if type(current) is _StatementGreenlet:
        _leave(current, Outcome(Sleep(seconds))).unwrap()
    else:
        assert current.parent is not None, "a step runs in a greenlet"
        current.parent.switch(_Suspension(seconds))


def _try_pause(seconds: float) -> bool:
    """Suspend a statement that waits for a thread, if the caller of `Threads` allows that."""
    frame = sys._getframe().f_back
    while frame is not None and frame.f_globals.get("__name__") == Threads.__module__:
        frame = frame.f_back
    if getcurrent().parent is None or not _can_suspend(frame):
        return False
    _suspend(seconds)
    return True


class _StatementGreenlet(greenlet):
    """The greenlet of a `GreenletStack`. Whichever greenlet resumes it becomes its parent."""


class GreenletStack(Stack):
    """The stack of a statement whose expressions may wait."""

    def _start(self, function: Callable[[], Outcome]) -> Outcome:
        self._greenlet = _StatementGreenlet(partial(copy_context().run, function))  # It needs `try_pause` too.
        return cast(Outcome, self._greenlet.switch())

    def _resume(self, outcome: Outcome) -> Outcome:
        self._greenlet.parent = getcurrent()
        return cast(Outcome, self._greenlet.switch(outcome))

    def _suspend(self, outcome: Outcome) -> Outcome:
        return _leave(self._greenlet, outcome)


def _leave(current: greenlet, outcome: Outcome) -> Outcome:
    assert current.parent is not None, "a statement's greenlet has a parent"
    return cast(Outcome, current.parent.switch(outcome))


class Preemption:
    """The greenlets and the timers of one thread. Without `timer`, only a wait for a thread is suspended."""

    def __init__(self, workspace: Workspace, now: Callable[[], float]) -> None:
        self.turns = Turns()
        self._workspace = workspace
        self._now = now
        self._idle: list[greenlet] = []
        self._running: greenlet | None = None
        self._has_timer = False
        self._has_ticked = False  # since the running step began
        self._last_user: UserShare | None = None
        self._shared_until = 0.0  # It is 0 while only one user is active.

    @contextmanager
    def timer(self) -> Iterator[None]:
        """Run the timer within the context, unless this is not the main thread, which alone gets signals."""
        sys.setswitchinterval(SWITCH_SECONDS)
        if threading.current_thread() is not threading.main_thread():
            yield
            return
        previous = {each: signal.signal(each, self._on_tick) for each in (signal.SIGVTALRM, signal.SIGALRM)}
        for each in previous:
            signal.siginterrupt(each, False)
        signal.setitimer(signal.ITIMER_VIRTUAL, TICK_SECONDS, TICK_SECONDS)
        self._has_timer = True
        try:
            yield
        finally:
            self._has_timer = False
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            for each, handler in previous.items():
                signal.signal(each, handler)

    def _on_tick(self, number: int, frame: FrameType | None) -> None:
        running, current = self._running, getcurrent()
        if running is None or not (current is running or type(current) is _StatementGreenlet):
            return
        if (self._has_ticked or number == signal.SIGALRM) and _can_suspend(frame):
            _suspend(0.0)
        else:
            self._has_ticked = True

    def _note_user(self, user: UserShare) -> None:
        if self._last_user is not None:
            self._shared_until = self._now() + SHARED_SECONDS
            self._workspace.turn_seconds = SHARED_TURN_SECONDS
        self._last_user = user

    def _run_timed(self, carrier: greenlet, step: _Step, share: ConnectionShare) -> object:
        """Run a step and charge for it. A shared turn ends by the real clock, because the CPU timer is too coarse."""
        began = self._now()
        if began > self._shared_until:
            self._shared_until = 0.0
            self._workspace.turn_seconds = TURN_SECONDS
        has_alarm = self._has_timer and self._shared_until
        if self._shared_until:
            self._workspace.start_turn()
        if has_alarm:
            signal.setitimer(signal.ITIMER_REAL, SHARED_TURN_SECONDS, SHARED_TURN_SECONDS)
        try:
            return carrier.switch(step)
        finally:
            if has_alarm:
                signal.setitimer(signal.ITIMER_REAL, 0)
            self.turns.charge(share, self._now() - began)

    def wrap(self, coroutine: Coro[None], observe: Callable[[object], object], share: ConnectionShare) -> Coro[None]:
        """Run a coroutine in its turns, and pass each instruction to `observe`. Closing the result closes it too."""
        carrier: greenlet | None = None  # It is set while a step is suspended.
        value: object = None
        error: BaseException | None = None
        awaited: type = Send  # Only input and replies may be delayed, as the network could have done.
        is_long = False
        try:
            while True:
                if share.user is not self._last_user:
                    self._note_user(share.user)
                if self._shared_until and awaited in (Send, Gather) and self.turns.is_over_share(share.user):
                    yield from self.turns.wait(share)
                carrier = self._running = carrier or (self._idle.pop() if self._idle else greenlet(_run_steps))
                self._has_ticked = False
                if is_long or self._shared_until:
                    outcome = self._run_timed(carrier, (coroutine, value, error), share)
                else:
                    outcome = carrier.switch((coroutine, value, error))
                self._running = value = error = None
                if type(outcome) is _Suspension:
                    outcome = Sleep(outcome.seconds)
                else:
                    self._idle.append(carrier)
                    carrier = None
                if outcome is _FINISHED:
                    return
                if isinstance(outcome, Exception):
                    raise outcome
                awaited = type(outcome)
                outcome = observe(outcome)
                try:
                    if type(outcome) is Sleep and not outcome.seconds:
                        is_long = True
                        yield from self.turns.pause(share, bool(self._shared_until))
                    else:
                        value = yield outcome
                except Exception as thrown:
                    error = thrown
        finally:
            if carrier is not None:
                self._unwind(carrier)
            coroutine.close()

    def _unwind(self, carrier: greenlet) -> None:
        """End a suspended step, as closing its coroutine would."""
        outcome = carrier.throw(GeneratorExit)
        while type(outcome) is _Suspension:  # A finalizer has swallowed the exception.
            outcome = carrier.throw(GeneratorExit)
        self._idle.append(carrier)
        if isinstance(outcome, Exception):
            raise outcome
