"""Paused statements continue one at a time, and instructions and errors pass through unchanged."""

import os
import signal
import subprocess
import sys
import threading
from collections import Counter
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

from argosy.gateway.postgres import preemption, slow_matches
from argosy.gateway.postgres.preemption import GreenletStack, Preemption
from argosy.node.base.coroutine import CoroutineRunner, Gather, Sleep
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import Threads, allow_pause, paced
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.functions.library import patterns


class Core:
    """A gateway's core with a clock that only the statements advance."""

    def __init__(self):
        self.now, self.steps = 1.0, []
        self.preemption = Preemption(Workspace(), lambda: self.now)
        self.runner = CoroutineRunner(lambda *_: None)

    def wrap(self, statement, user="app"):
        observer = SimpleNamespace(observe=lambda each: each, timed_wait=None)
        return self.preemption.wrap(statement, observer, self.preemption.turns.new_connection(user))

    def start(self, user, name, seconds, instruction):
        def statement():
            while True:
                self.now += seconds
                self.steps.append(name)
                yield instruction()

        self.runner.start(self.wrap(statement(), user))

    def run(self, passes):
        self.steps.clear()
        for _ in range(passes):
            self.runner.step(self.now)
        return Counter(self.steps)


def pause():
    return Sleep(0.0)


def round_trip():
    return Gather(((each for each in [Sleep(0.0)]),))


@pytest.mark.parametrize("instruction", [pause, round_trip])
def test_users_get_equal_time_however_many_connections_they_have(instruction):
    core = Core()
    core.start("small", "small", 0.001, pause)
    for number in range(20):
        core.start("large", number, 0.002, instruction)
    core.run(500)
    steps = core.run(1_200)
    assert steps.pop("small") == pytest.approx(2 * steps.total(), rel=0.05)
    assert len(steps) == 20 and max(steps.values()) - min(steps.values()) <= 2


@pytest.mark.parametrize("user", ["app", "other"])
def test_new_statement_goes_before_the_long_ones_without_starving_them(user):
    core = Core()
    for number in range(10):
        core.start("app", number, 0.004, pause)
    core.run(400)
    core.start(user, "new", 0.004, pause)
    assert core.run(8)["new"] >= 3
    assert len(core.run(80)) == 11


@pytest.fixture
def own_signals(monkeypatch):
    """Keep the real timers off, so that only the test's signals end a turn."""
    monkeypatch.setattr(signal, "setitimer", lambda *_: None)


@pytest.mark.usefixtures("own_signals")
@pytest.mark.parametrize("has_stack", [False, True])
@pytest.mark.parametrize("check", [allow_pause, lambda: list(paced("a"))])
def test_a_statement_is_suspended_and_cancelled_only_at_a_check_after_the_signal(check, has_stack):
    core, events = Core(), []

    def statement():
        try:
            check()
            signal.raise_signal(signal.SIGALRM)
            events.append("signalled")
            check()
            events.append("checked")
            yield pause()
        finally:
            events.append("ended")

    with core.preemption.timer():
        core.runner.start(worker := core.wrap(GreenletStack().run(statement()) if has_stack else statement()))
        worker.close()
    assert events == ["signalled", "ended"]


ENDLESS_MATCH = ("a" * 60 + "b", "^(a|aa)+$")


@pytest.mark.usefixtures("own_signals")
def test_a_slow_match_of_argosy_s_dialect_pauses_and_has_its_result(monkeypatch):
    monkeypatch.setattr(preemption, "RE_TICKS", 1)
    monkeypatch.setattr(patterns, "compile_regex", lambda _: signal.raise_signal(signal.SIGVTALRM))
    core, results = Core(), []

    def statement():
        signal.raise_signal(signal.SIGVTALRM)
        results.append(patterns._time_limited(patterns._whole_match)("-é\u0301", r"\w+"))
        yield from ()

    with core.preemption.timer():
        assert {type(each) for each in core.wrap(statement())} == {Sleep}
    assert results == ["é"]


@pytest.mark.parametrize("crashes", [False, True])
def test_an_endless_match_of_argosy_s_dialect_ends_with_its_statement_or_its_process(crashes):
    core = Core()

    def statement():
        yield patterns._time_limited(patterns._matches)(*ENDLESS_MATCH)

    with core.preemption.timer():
        worker = core.wrap(statement())
        assert type(next(worker)) is Sleep
        (child,) = slow_matches._CHILDREN
        if crashes:
            os.kill(child, signal.SIGKILL)
            with pytest.raises(SqlError, match="slow pattern has failed"):
                list(worker)
        worker.close()
    assert not slow_matches._CHILDREN
    with pytest.raises(ProcessLookupError):
        os.kill(child, 0)


@pytest.mark.long
def test_the_endless_matches_of_one_user_leave_a_process_for_another():
    core = Core()

    def statement():
        yield patterns._time_limited(patterns._matches)(*ENDLESS_MATCH)

    with core.preemption.timer(), ExitStack() as workers:
        for user in ["greedy"] * slow_matches.CHILDREN_MAX + ["other"]:
            next(workers.enter_context(closing(core.wrap(statement(), user))))
        assert sorted(Counter(slow_matches._CHILDREN.values()).values()) == [1, slow_matches.CHILDREN_MAX - 1]


def test_the_error_of_a_match_in_a_child_reaches_its_statement():
    with pytest.raises(SqlError, match="not a valid"):
        slow_matches.match_in_child("app", "_matches", ("a" * 1_000_000, "("))


IMPORT_ALL = """
import importlib, pkgutil
import argosy.gateway.postgres.server, argosy.sql
from argosy.sql.base import pausing

pausing.OVERDUE.append(0)
pausing.pause.set(lambda _: 1 / 0)
for each in pkgutil.walk_packages(argosy.sql.__path__, "argosy.sql."):
    if not each.name.startswith("argosy.sql.shell"):
        importlib.import_module(each.name)
"""


@pytest.mark.long
def test_no_late_import_can_pause_and_so_show_others_half_of_a_module():
    subprocess.run([sys.executable, "-c", IMPORT_ALL], check=True)


def test_threads_of_cancelled_statements_count_until_they_end():
    core, threads, release = Core(), Threads("test-capped", 2, "test"), threading.Event()

    def statement():
        yield threads.call(release.wait)

    try:
        for _ in range(5):
            core.runner.start(worker := core.wrap(statement()))
            worker.close()
        assert [each.name for each in threading.enumerate()].count("test-capped") == 2
    finally:
        release.set()
    assert threads.call(lambda: 7) == 7


def test_each_step_continues_one_paused_statement_in_turn():
    core, turns = Core(), []
    runner = core.runner

    def statement(name):
        for _ in range(3):
            yield Sleep(0.0)
            turns.append(name)

    workers = {name: core.wrap(statement(name)) for name in "abcd"}
    for each in workers.values():
        runner.start(each)
    workers["a"].close()  # It was about to continue.
    workers["c"].close()
    while runner.wake_at == 0.0:
        before = len(turns)
        runner.step(0.0)
        assert len(turns) <= before + 1
    assert "".join(turns) == "bdbdbd"


def test_errors_reach_the_statement_and_its_caller():
    runner, outcomes = CoroutineRunner(lambda *_: None), []

    def failing():
        yield Sleep(1.0)
        raise KeyError("part")

    def statement():
        try:
            yield from Gather((failing(),))
        except KeyError as error:
            raise ValueError(error.args[0]) from None

    runner.start(Core().wrap(statement()), lambda value, error: outcomes.append(repr(error)))
    runner.step(1.0)
    assert outcomes == ["ValueError('part')"]
