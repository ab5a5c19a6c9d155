"""Clocks, the collector of a node's process, and the thread that looks names up."""

import gc
import platform
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator

import pytest

from argosy.node.base.clock import Clock, days_from_now
from argosy.node.drivers.gc_tuning import GcTuner
from argosy.node.transport import resolver as resolver_module
from argosy.node.transport.resolver import DnsResolver
from argosy.node.transport.sockets import resolve_address


class Stepping:
    """A clock that goes on by one second with each look at it."""

    def __init__(self) -> None:
        self.seconds = 0.0

    def now(self) -> float:
        self.seconds += 1.0
        return self.seconds


def test_the_clock_goes_on() -> None:
    clock = Clock()
    first = clock.now()
    assert clock.now() >= first > 0


def test_wall_time_is_for_people() -> None:
    assert (days_from_now(1) - days_from_now(0)).total_seconds() == pytest.approx(86_400, abs=60)


@pytest.fixture
def collector() -> Iterator[GcTuner]:
    made = GcTuner(Stepping())
    yield made
    made.uninstall()


def test_a_settled_node_is_frozen_and_its_pauses_are_counted(collector: GcTuner) -> None:
    before = gc.get_threshold()
    collector.install()
    assert gc.get_freeze_count() > 0
    assert gc.get_threshold() > before
    gc.collect()
    gc.collect()
    assert (collector.pauses.count, collector.pauses.longest_seconds) == (2, 1.0)
    with pytest.raises(AssertionError, match="twice"):
        collector.install()
    collector.uninstall()
    assert gc.get_threshold() == before and gc.get_freeze_count() == 0
    gc.collect()
    assert collector.pauses.count == 2
    collector.uninstall()


def test_an_interrupted_settling_can_be_released(collector: GcTuner, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted() -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(gc, "collect", interrupted)
    with pytest.raises(KeyboardInterrupt):
        collector.install()
    collector.uninstall()


BURST = """
from argosy.node.base.clock import Clock
from argosy.node.drivers.gc_tuning import Collector

def held():
    with open("/proc/self/smaps_rollup") as file:
        return next(int(line.split()[1]) >> 10 for line in file if line.startswith("Anonymous"))

Collector(Clock()).settle()
before = held()
bytearray(30 << 20)  # glibc learns from it that such blocks come and go
blocks = [(bytearray(1 << 20), bytearray(1000)) for _ in range(25)]  # each large one between two that stay
small = [small for _, small in blocks]
del blocks
print(held() - before)
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc is told so")
def test_what_a_burst_took_is_given_back() -> None:
    taken = subprocess.run([sys.executable, "-c", BURST], capture_output=True, check=True).stdout
    assert int(taken) < 3, "MiB; 25 if malloc is left to itself"


def test_names_are_looked_up_elsewhere() -> None:
    resolver, answered = DnsResolver(), threading.Event()
    answers: list[object] = []
    threads: list[threading.Thread] = []

    def done(places: object) -> None:
        answers.append(places)
        threads.append(threading.current_thread())
        if len(answers) == 2:
            answered.set()

    resolver.close()
    resolver("127.0.0.1:80", done)
    resolver("nonsense", done)
    assert answered.wait(60)
    resolver.close()
    assert answers[0] == [(socket.AF_INET, ("127.0.0.1", 80))]
    assert answers[1] == resolve_address("nonsense")
    assert threading.current_thread() not in threads


def test_the_last_name_may_be_taken_while_a_resolver_closes(monkeypatch: pytest.MonkeyPatch) -> None:
    resolver = DnsResolver()
    monkeypatch.setattr(resolver._requests, "empty", lambda: False)  # as it was a moment ago
    resolver("127.0.0.1:80", lambda places: None)
    resolver.close()


def test_too_many_names_are_told_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resolver_module, "PENDING_LOOKUPS_MAX", 1)
    blocked, free = threading.Event(), threading.Event()

    def slow(address: str) -> str:
        blocked.set()
        free.wait(60)
        return address

    monkeypatch.setattr(resolver_module, "resolve_address", slow)
    resolver = DnsResolver()
    answers: list[object] = []
    resolver("a:1", answers.append)
    blocked.wait(60)
    resolver("b:1", answers.append)
    resolver("c:1", answers.append)
    assert answers == ["cannot resolve 'c:1': 1 names are waiting"]
    free.set()
    resolver.close()
    assert answers[1:] in (["a:1"], ["a:1", "b:1"])
