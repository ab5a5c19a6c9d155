"""The rules by which a node reports and kills a gateway."""

import os
import sys
from itertools import count

import pytest

from argosy.gateway.process.supervisor import cpu_usage
from argosy.gateway.process.watchdog import HANG_MEMORY_SECONDS, CpuUsage, Watchdog


def polls_until_killed(watchdog, usage, start=0.0, seconds_per_poll=1.0):
    return next(poll for poll in count(1) if watchdog.on_silence(start + poll * seconds_per_poll, usage(poll)))


@pytest.mark.parametrize(
    ("usage", "polls"),
    [
        pytest.param(lambda poll: CpuUsage(7.0, False), 30, id="stopped or deadlocked"),
        pytest.param(lambda poll: None, 30, id="unknown"),
        pytest.param(lambda poll: CpuUsage(100.0 + poll, True), 31, id="endless loop"),
        pytest.param(lambda poll: CpuUsage(100.0 + poll / 16, True), 481, id="starved"),
    ],
)
def test_process_is_killed_after_30_seconds_in_which_it_could_have_answered(usage, polls):
    assert polls_until_killed(Watchdog(), usage) == polls


def test_pause_of_the_whole_node_counts_as_one_poll():
    watchdog = Watchdog()
    assert not watchdog.on_silence(3_600.0, CpuUsage(1.0, False))
    assert not watchdog.problem(3_600.0)


def test_slow_gateway_is_reported_while_silent_and_never_killed():
    watchdog = Watchdog()
    for start in range(0, 200, 20):
        assert not any(watchdog.on_silence(start + poll, None) for poll in range(20))
        assert watchdog.problem(start + 20) == "has not responded for 20 s"
        watchdog.on_heartbeat()
        assert not watchdog.problem(start + 20)


@pytest.mark.parametrize(
    ("is_runnable", "has_started", "is_reported"), [(True, False, False), (False, False, True), (True, True, True)]
)
def test_slow_start_is_no_problem_while_the_process_works(is_runnable, has_started, is_reported):
    watchdog = Watchdog()
    watchdog.on_start(0.0)
    if has_started:
        watchdog.on_heartbeat()
    for poll in range(20):
        watchdog.on_silence(poll, CpuUsage(poll / 4, is_runnable))
    assert bool(watchdog.problem(20.0)) == is_reported


def test_each_hang_doubles_the_limit_until_a_quiet_period():
    watchdog, now, limits = Watchdog(), 0.0, []
    for pause in (0, 0, 0, 0, 0, 0, HANG_MEMORY_SECONDS):
        limits.append(polls_until_killed(watchdog, lambda _: None, now + pause))
        now += pause + limits[-1]
        watchdog.on_exit(now, "hung")
    assert limits == [30, 60, 120, 240, 480, 480, 30] and watchdog.hangs == 7


def test_gateway_that_keeps_stopping_is_reported_between_its_exits():
    watchdog, while_running = Watchdog(), []
    for now in (20.0, 40.0, 60.0):
        watchdog.on_exit(now, "signal 9")
        assert "signal 9" in watchdog.problem(now)
        watchdog.on_heartbeat()
        while_running.append(watchdog.problem(now + 10))
    assert while_running == ["", "", "keeps stopping (signal 9)"]
    assert not watchdog.problem(141.0)


def test_restarts_back_off_until_a_process_lasts():
    watchdog, pauses = Watchdog(), []
    for lifetime in [1.0] * 9 + [10.0]:
        watchdog.on_start(0.0)
        pauses.append(watchdog.on_exit(lifetime, "exit status 1"))
    assert pauses == [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10.0, 10.0, 0.1]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /proc")
def test_cpu_usage_is_read_from_the_kernel():
    before, usage, after = sum(os.times()[:2]), cpu_usage(os.getpid()), sum(os.times()[:2])
    assert usage.is_runnable and before - 0.02 <= usage.seconds <= after + 0.02
