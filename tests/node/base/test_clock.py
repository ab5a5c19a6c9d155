"""Tests of the clock, the garbage collector tuning and the DNS resolver thread."""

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


class SteppingClock:
    """A clock that advances by one second each time it is read."""

    def __init__(self) -> None:
        self.seconds = 0.0

    def now(self) -> float:
        self.seconds += 1.0
        return self.seconds


def test_clock_is_positive_and_monotonic() -> None:
    clock = Clock()
    first = clock.now()
    assert clock.now() >= first > 0


def test_days_from_now_advances_by_whole_days() -> None:
    assert (days_from_now(1) - days_from_now(0)).total_seconds() == pytest.approx(86_400, abs=60)


@pytest.fixture
def tuner() -> Iterator[GcTuner]:
    tuner = GcTuner(SteppingClock())
    yield tuner
    tuner.uninstall()


def test_gc_tuner_freezes_objects_and_counts_pauses(tuner: GcTuner) -> None:
    gc.unfreeze()
    before = gc.get_threshold()
    tuner.install()
    assert gc.get_freeze_count() > 0
    assert gc.get_threshold() > before
    gc.collect()
    gc.collect()
    assert (tuner.pauses.count, tuner.pauses.longest_seconds) == (2, 1.0)
    with pytest.raises(AssertionError, match="already installed"):
        tuner.install()
    tuner.uninstall()
    assert gc.get_threshold() == before and gc.get_freeze_count() == 0
    gc.collect()
    assert tuner.pauses.count == 2
    tuner.uninstall()


def test_gc_tuner_can_be_uninstalled_after_interrupted_install(tuner: GcTuner, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted() -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(gc, "collect", interrupted)
    with pytest.raises(KeyboardInterrupt):
        tuner.install()
    tuner.uninstall()


ALLOCATION_BURST_SCRIPT = """
from argosy.node.base.clock import Clock
from argosy.node.drivers.gc_tuning import GcTuner

def anonymous_mib():
    with open("/proc/self/smaps_rollup") as file:
        return next(int(line.split()[1]) >> 10 for line in file if line.startswith("Anonymous"))

GcTuner(Clock()).install()
before = anonymous_mib()
bytearray(30 << 20)  # Freeing this block would raise glibc's dynamic mmap threshold.
blocks = [(bytearray(1 << 20), bytearray(1000)) for _ in range(25)]  # The small blocks stay and pin the heap.
small = [small for _, small in blocks]
del blocks
print(anonymous_mib() - before)
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc's malloc is tuned")
@pytest.mark.linux
def test_memory_of_allocation_burst_returns_to_system() -> None:
    retained_mib = subprocess.run(
        [sys.executable, "-c", ALLOCATION_BURST_SCRIPT], capture_output=True, check=True
    ).stdout
    assert int(retained_mib) < 3, "too many MiB are retained; an untuned malloc retains 25"


def test_resolver_resolves_on_another_thread() -> None:
    resolver, answered = DnsResolver(), threading.Event()
    answers: list[object] = []
    threads: list[threading.Thread] = []

    def done(addresses: object) -> None:
        answers.append(addresses)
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


def test_resolver_close_tolerates_concurrently_drained_queue(monkeypatch: pytest.MonkeyPatch) -> None:
    resolver = DnsResolver()
    # A stale answer: the thread has taken the last request since.
    monkeypatch.setattr(resolver._requests, "empty", lambda: False)
    resolver("127.0.0.1:80", lambda addresses: None)
    resolver.close()


def test_resolver_fails_immediately_when_too_many_lookups_are_pending(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resolver_module, "PENDING_LOOKUPS_MAX", 1)
    blocked, unblock = threading.Event(), threading.Event()

    def slow(address: str) -> str:
        blocked.set()
        unblock.wait(60)
        return address

    monkeypatch.setattr(resolver_module, "resolve_address", slow)
    resolver = DnsResolver()
    answers: list[object] = []
    resolver("a:1", answers.append)
    blocked.wait(60)
    resolver("b:1", answers.append)
    resolver("c:1", answers.append)
    assert answers == ["cannot resolve 'c:1': 1 DNS lookups are already pending"]
    unblock.set()
    resolver.close()
    assert answers[1:] in (["a:1"], ["a:1", "b:1"])
