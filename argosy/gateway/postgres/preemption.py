"""The sharing of the gateway's core: a queue of paused statements, and pauses inside SQL expressions.

Paused statements continue one at a time, so a short statement waits for a few turns, however many long ones there are.

A statement pauses between slices of rows. That does not help if one call is slow, as a regular expression can be, or if
an operator evaluates a whole batch at once. Each step of a connection therefore runs in a greenlet. A timer's signal
handler suspends the greenlet if the step has run for a whole tick, and the step continues after the other connections
have had a turn. Both libraries for regular expressions run signal handlers during a match.

A step is suspended only inside a compiled expression or a built-in function, and never during an import. That code
changes nothing that statements share, so other statements cannot tell this pause from any other.
"""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Final, cast

from greenlet import getcurrent, greenlet

from argosy.node.base.coroutine import Coro, Signal, Sleep, Wait
from argosy.sql.base.stacks import Outcome, Stack
from argosy.sql.expression.compiler import GENERATED_FILE

TICK_SECONDS: Final = 0.01  # of CPU time, so an idle process gets no signals
_STACKS: Final = f"{Stack.__module__}."
_FUNCTIONS: Final = ("argosy.sql.functions.", "argosy.sql.base.datatypes.text_search.")
_PURE_PACKAGES: Final = ("argosy.sql.base.", "argosy.sql.expression.", "re.", "regex.", "json.", "snowballstemmer.")
_SUSPENDED: Final = Sleep(0.0)
_FINISHED: Final = object()
_Step = tuple[Coro[None], object, BaseException | None]  # a coroutine, and the value or the error to resume it with


def _run_steps(step: _Step | None) -> None:
    """Run steps for the parent greenlet, and return their outcomes. A new greenlet for each would be slow."""
    parent = getcurrent().parent
    assert parent is not None, "a greenlet runs this function"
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


def _is_evaluating(frame: FrameType | None) -> bool:
    """Return whether a stack is in an expression or a function, or in pure code that one has called."""
    is_inside = False
    while frame is not None:
        module = f"{frame.f_globals.get('__name__')}."
        is_inside = is_inside or frame.f_code.co_filename == GENERATED_FILE or module.startswith(_FUNCTIONS)
        if module.startswith("importlib.") or (module == _STACKS and not is_inside):
            return False
        if not (is_inside or module.startswith(_PURE_PACKAGES)):
            return False
        frame = frame.f_back
    return is_inside


class _StatementGreenlet(greenlet):
    """The greenlet of a `GreenletStack`. Whichever greenlet resumes it becomes its parent."""


class GreenletStack(Stack):
    """The stack of a statement that calls stored functions."""

    def _start(self, function: Callable[[], Outcome]) -> Outcome:
        self._greenlet = _StatementGreenlet(function)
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
    """The greenlets and the timer of one thread. Without `timer`, nothing is ever suspended."""

    def __init__(self) -> None:
        self._idle: list[greenlet] = []
        self._running: greenlet | None = None
        self._has_ticked = False  # since the running step began
        self._paused: dict[Signal, None] = {}  # in order of arrival; the first one is about to continue

    @contextmanager
    def timer(self) -> Iterator[None]:
        """Run the timer within the context, unless this is not the main thread, which alone gets signals."""
        if threading.current_thread() is not threading.main_thread():
            yield
            return
        previous = signal.signal(signal.SIGVTALRM, self._on_tick)
        signal.siginterrupt(signal.SIGVTALRM, False)
        signal.setitimer(signal.ITIMER_VIRTUAL, TICK_SECONDS, TICK_SECONDS)
        try:
            yield
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            signal.signal(signal.SIGVTALRM, previous)

    def _on_tick(self, _signal: int, frame: FrameType | None) -> None:
        running, current = self._running, getcurrent()
        if running is None or running.parent is None or not (current is running or type(current) is _StatementGreenlet):
            return
        if not (self._has_ticked and _is_evaluating(frame)):
            self._has_ticked = True
        elif current is running:
            running.parent.switch(_SUSPENDED)
        else:
            _leave(current, Outcome(Sleep(0.0))).unwrap()

    def _wait_for_turn(self) -> Coro[None]:
        """Pause, so that each pass of the event loop continues only one statement, and then polls the sockets again."""
        paused, turn = self._paused, Signal()
        paused[turn] = None
        try:
            if len(paused) > 1:
                yield from Wait(turn)
            yield _SUSPENDED
        finally:
            del paused[turn]
            if paused:
                next(iter(paused)).set()

    def wrap(self, coroutine: Coro[None], observe: Callable[[object], object]) -> Coro[None]:
        """Run a coroutine, and yield an extra Sleep whenever it is suspended. Closing the result closes it too.

        Each instruction passes through `observe`.
        """
        carrier: greenlet | None = None  # It is set while a step is suspended.
        value: object = None
        error: BaseException | None = None
        try:
            while True:
                carrier = self._running = carrier or (self._idle.pop() if self._idle else greenlet(_run_steps))
                self._has_ticked = False
                outcome = carrier.switch((coroutine, value, error))
                if outcome is not _SUSPENDED:
                    self._idle.append(carrier)
                    carrier = None
                self._running = value = error = None
                if outcome is _FINISHED:
                    return
                if isinstance(outcome, Exception):
                    raise outcome
                outcome = observe(outcome)
                try:
                    if type(outcome) is Sleep and not outcome.seconds:
                        yield from self._wait_for_turn()
                    else:
                        value = yield outcome
                except Exception as thrown:
                    error = thrown
        finally:
            if carrier is not None:
                outcome = carrier.throw(GeneratorExit)  # It unwinds the step as closing the coroutine would.
                self._idle.append(carrier)
                if isinstance(outcome, Exception):
                    raise outcome
            coroutine.close()
