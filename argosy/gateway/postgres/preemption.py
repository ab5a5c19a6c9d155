"""The turns of statements on the gateway's core, and pauses inside parsing, planning and SQL expressions.

A statement yields between batches of rows, which plain functions cannot do. Each step of a connection therefore runs in
a greenlet. A timer sets a flag when the step has run for too long. The next check (sql_lite_frontend/base/pausing.py)
suspends the greenlet until its next turn (argosy/gateway/postgres/shares.py).

While only one user is active, its short statements are neither timed nor queued.
"""

import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import copy_context
from functools import partial
from typing import Final, NamedTuple, Protocol, cast

from greenlet import getcurrent, greenlet

from argosy.gateway.postgres.shares import SHARED_TURN_SECONDS, ConnectionShare, Turns, UserShare
from argosy.gateway.postgres.slow_matches import match_in_child
from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.sql.base.pausing import OVERDUE, is_in_re, pause
from argosy.sql.base.stacks import Outcome, Stack
from argosy.sql.executor.spill.workspace import TURN_SECONDS, Workspace
from argosy.sql.functions.library.patterns import SlowMatch

TICK_SECONDS: Final = 0.01  # of CPU time, so an idle process gets no signals
SHARED_SECONDS: Final = 1.0  # The core counts as shared for this long after it has passed from one user to another.
SWITCH_SECONDS: Final = 0.001  # After each system call, the event loop waits this long for a thread to yield.
RE_TICKS: Final = 20  # A match that can neither pause nor run in a thread moves to a process after this many.
_FINISHED: Final = sentinel("_FINISHED")
_Step = tuple[Coro[None], object, BaseException | None]  # a coroutine, and the value or the error to resume it with


class _Suspension(NamedTuple):
    """The outcome of a step that has not ended, and that wants to continue after `seconds`."""

    seconds: float


def _run_steps(step: _Step | None) -> None:
    """Run steps for the parent greenlet, and return their outcomes. A new greenlet for each would be slow."""
    parent = getcurrent().parent
    assert parent is not None, "a greenlet runs this function"
    pause.set(lambda seconds: parent.switch(_Suspension(seconds)))
    while step is not None:
        outcome = [_run_step(*step)]
        step = None  # An idle greenlet must not keep a statement's memory.
        step = parent.switch(outcome.pop())


def _run_step(coroutine: Coro[None], value: object, error: BaseException | None) -> object:
    try:
        return coroutine.send(value) if error is None else coroutine.throw(error)
    except StopIteration:
        return _FINISHED
    finally:
        del error  # The error's traceback refers to this frame.


class GreenletStack(Stack):
    """The stack of a statement whose expressions may wait. Whichever greenlet resumes it becomes its parent."""

    def _start(self, function: Callable[[], Outcome]) -> Outcome:
        context = copy_context()
        context.run(pause.set, lambda seconds: GreenletStack._suspend(Outcome(Sleep(seconds))).unwrap())
        self._greenlet = greenlet(context.run)
        return cast(Outcome, self._greenlet.switch(function))

    def _resume(self, outcome: Outcome) -> Outcome:
        self._greenlet.parent = getcurrent()
        return cast(Outcome, self._greenlet.switch(outcome))

    @staticmethod
    def _suspend(outcome: Outcome) -> Outcome:
        parent = getcurrent().parent
        assert parent is not None, "a statement's greenlet has a parent"
        return cast(Outcome, parent.switch(outcome))


class Observer(Protocol):
    """The hooks of a session's tracker."""

    timed_wait: tuple[float, type | None] | None

    def observe(self, instruction: object) -> object:
        """Return the instruction to execute."""

    def end_wait(self) -> None:
        """Note the end of an instruction for which `timed_wait` is set."""


class Preemption:
    """The greenlets and the timers of one thread. Without `timer`, only a wait for a thread is suspended."""

    def __init__(self, workspace: Workspace, now: Callable[[], float]) -> None:
        self.turns = Turns()
        self._workspace = workspace
        self._now = now
        self._idle: list[greenlet] = []
        self._running_user: UserShare | None = None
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

    def _on_tick(self, number: int, _: object) -> None:
        if self._running_user is not None and (self._has_ticked or number == signal.SIGALRM):
            OVERDUE.append(number)
        self._has_ticked = True
        if is_in_re.get() and OVERDUE.count(signal.SIGVTALRM) >= RE_TICKS:
            is_in_re.set(False)
            raise SlowMatch(partial(match_in_child, self._running_user))

    def _note_user(self, user: UserShare) -> None:
        if self._last_user is not None:
            self._shared_until = self._now() + SHARED_SECONDS
            self._workspace.turn_seconds = SHARED_TURN_SECONDS
        self._last_user = user

    def _run_timed(self, carrier: greenlet, step: _Step, share: ConnectionShare) -> object:
        """Run a step and charge for it. The turn ends by the real clock, because the CPU timer is too coarse."""
        began = self._now()
        if began > self._shared_until:
            self._shared_until = 0.0
            self._workspace.turn_seconds = TURN_SECONDS
        if self._shared_until:
            self._workspace.start_turn()
        if self._has_timer:
            signal.setitimer(signal.ITIMER_REAL, self._workspace.turn_seconds, self._workspace.turn_seconds)
        try:
            return carrier.switch(step)
        finally:
            if self._has_timer:
                signal.setitimer(signal.ITIMER_REAL, 0)
            self.turns.charge(share, self._now() - began)

    def wrap(self, coroutine: Coro[None], observer: Observer, share: ConnectionShare) -> Coro[None]:
        """Run a coroutine in its turns, and show each instruction to `observer`. Closing the result closes it too."""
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
                carrier = carrier or (self._idle.pop() if self._idle else greenlet(_run_steps))
                self._has_ticked = False
                self._running_user = share.user
                if is_long or self._shared_until:
                    outcome = self._run_timed(carrier, (coroutine, value, error), share)
                else:
                    outcome = carrier.switch((coroutine, value, error))
                self._running_user = None
                OVERDUE.clear()
                value = error = None
                if type(outcome) is _Suspension:
                    outcome = Sleep(outcome.seconds)
                else:
                    self._idle.append(carrier)
                    carrier = None
                if outcome is _FINISHED:
                    return
                awaited = type(outcome)
                outcome = observer.observe(outcome)
                try:
                    if type(outcome) is Sleep and not outcome.seconds:
                        is_long = True
                        yield from self.turns.pause(share, bool(self._shared_until))
                    else:
                        value = yield outcome
                except Exception as thrown:
                    error = thrown
                if observer.timed_wait:
                    observer.end_wait()
        finally:
            if carrier is not None and carrier.dead:  # The step has raised an error.
                self._running_user = None
                OVERDUE.clear()
            elif carrier is not None:
                with suppress(GeneratorExit):
                    carrier.throw(GeneratorExit)
            coroutine.close()
