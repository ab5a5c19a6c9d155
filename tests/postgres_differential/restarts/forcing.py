"""Restarts of a statement at each of its waits, and once more at its end."""

import sys
from collections import Counter
from contextlib import contextmanager
from math import inf
from traceback import walk_stack

import pytest

from argosy.sql.base.stacks import Stack, ThreadStack
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.session.routines import nesting
from argosy.sql.session.statement_runs import run_statement
from argosy.sql.session.transactions import attempts
from argosy.sql.storage.counters import Counters
from argosy.txn.client.retries import loop
from argosy.txn.protocol.errors import Aborted

# The client's statements start again; those of stored code do; or a conflict replaces the attempt wherever it can.
MODES = ("statements", "nested", "conflicts")


def _place(coroutine):
    """Return the lines at which a coroutine and its callees are suspended."""
    lines = []
    while frame := getattr(coroutine, "gi_frame", None):
        lines.append((frame.f_code, frame.f_lineno))
        if frame.f_code is Stack.run.__code__:
            lines += frame.f_locals["self"].place
        coroutine = coroutine.gi_yieldfrom
    return tuple(lines)


def _suspend_noting_place(stack, outcome, suspend=ThreadStack._suspend):
    """Note the lines at which a stack waits, which the coroutine outside it does not show."""
    wait = sys._getframe(1)
    stack.place = [*((frame.f_code, line) for frame, line in walk_stack(wait)), *_place(wait.f_locals["coroutine"])]
    return suspend(stack, outcome)


class Forcing:
    """The patches of one mode. A real restart leaves a gap in a sequence, which these close so that rows compare."""

    def __init__(self, counts: Counter) -> None:
        self._counts = counts
        self._is_active = False
        self._is_drawing = False
        self._positions = {}

    def restarting(self, body, error_for):
        """Return a body that fails with `error_for(state)` at each wait that none of its earlier runs has reached."""
        reached = set()

        def run(state):
            if self._is_active:  # Restarts within restarts would take exponential time.
                return (yield from body(state))
            self._is_active = True
            self._positions = {}
            coroutine = body(state)
            try:
                is_done, result = yield from self._run_to_new_wait(coroutine, reached, state)
            finally:
                coroutine.close()
                self._is_active = False
            if is_done:
                return result
            self._counts["restarts"] += 1
            for key, position in self._positions.items():
                state.session.counters._detach(key)
                yield from state.transaction.database.put(key, position.encode())
            raise error_for(state)

        return run

    def _run_to_new_wait(self, coroutine, reached, state):
        visits = Counter()
        resume, value = coroutine.send, None
        while True:
            try:
                instruction = resume(value)
            except StopIteration as end:
                is_done = "end" in reached
                reached.add("end")
                return is_done, end.value
            try:
                resume, value = coroutine.send, (yield instruction)
            except Exception as error:
                resume, value = coroutine.throw, error
            if state.transaction.loading and state.transaction.loading._broken:
                continue  # Nothing restarts a statement inside a spill, whose interruption aborts the transaction.
            place = _place(coroutine)
            visits[place] += 1
            if (place, visits[place]) not in reached and not self._is_drawing:
                reached.add((place, visits[place]))
                return False, None

    def noting_position(self, change):
        """Wrap a method of `Counters`, so that a restart can put its sequence back."""

        def run(counters, counter, *arguments):
            if counter.sequence and counter.key not in self._positions:
                self._is_drawing = True
                self._positions[counter.key] = yield from counters.position(counter)
                self._is_drawing = False
            return (yield from change(counters, counter, *arguments))

        return run


@contextmanager
def forced_restarts(mode: str, counts: Counter):
    forcing = Forcing(counts)
    run_work = attempts.Transaction.run

    def run_restarting(body, state):
        return run_statement(forcing.restarting(body, lambda _: Restart(StaleSnapshot())), state)

    def run_conflicting(transaction, work, may_retry):
        def error_for(state):
            transaction.retries._deadline = inf
            return Aborted("a forced conflict") if may_retry and state.scope.commits else Restart(StaleSnapshot())

        work.body = forcing.restarting(work.body, error_for)
        return run_work(transaction, work, may_retry)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ThreadStack, "_suspend", _suspend_noting_place)
        for name in ("take", "set"):
            patch.setattr(Counters, name, forcing.noting_position(getattr(Counters, name)))
        if mode == "conflicts":
            patch.setattr(loop, "BACKOFF_SECONDS_MAX", 0.0)
            patch.setattr(attempts.Transaction, "run", run_conflicting)
        else:
            patch.setattr(nesting if mode == "nested" else attempts, "run_statement", run_restarting)
        yield
