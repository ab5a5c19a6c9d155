"""Tests of forking a process whose threads drive a node."""

import os
import signal
import subprocess
import sys
import threading
import warnings
from types import SimpleNamespace

import pytest

from argosy.node.base import fork
from argosy.node.base.errors import NodeError
from tests.node.support.caller_threads import TIMEOUT_SECONDS, CallerThreads
from tests.node.support.fake_node import PLAIN


def test_call_in_forked_child_fails_instead_of_blocking() -> None:
    callers = CallerThreads()
    blocked = callers.start_blocked()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # The test deliberately forks with threads.
        child = os.fork()
    if child == 0:
        signal.alarm(int(TIMEOUT_SECONDS))
        try:
            callers.call(PLAIN)
        except NodeError:
            os._exit(7)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    blocked.finish()
    callers.join()
    assert callers.call(PLAIN)
    callers.close()


def test_fork_waits_for_threads_inside_codec(monkeypatch: pytest.MonkeyPatch) -> None:
    in_codec, may_finish = threading.Event(), threading.Event()

    def fake_codec() -> None:
        in_codec.set()
        may_finish.wait(TIMEOUT_SECONDS)

    def wait(_: float) -> None:
        assert thread.is_alive()
        may_finish.set()
        thread.join(TIMEOUT_SECONDS)

    thread = threading.Thread(target=fake_codec)
    thread.start()
    assert in_codec.wait(TIMEOUT_SECONDS)
    fake_threading = SimpleNamespace(get_ident=threading.get_ident, Event=lambda: SimpleNamespace(wait=wait))
    monkeypatch.setattr(fork, "threading", fake_threading)
    monkeypatch.setattr(fork, "CODEC_FUNCTIONS", {fake_codec.__code__})
    fork._wait_for_hidden_locks()
    assert not thread.is_alive()


# The fork runs none of Python's handlers. The program prints its system calls for the process id, and who has released.
RAW_FORK = """
import ctypes, mmap, os, sys

class Emulated(mmap.mmap):
    def madvise(self, advice):
        if sys.argv[1] == "refused":
            raise OSError("unknown advice")

if sys.argv[1] != "wiped":
    mmap.mmap = Emulated
from argosy.node.base import fork

class Resource:
    releases = 0

    def release_after_fork(self):
        self.releases += 1

def report():
    fork.notice_fork()
    calls.clear()
    fork.notice_fork()
    print(resource.releases, len(calls), flush=True)

resource, calls, getpid = Resource(), [], os.getpid
fork.fork_registry.add(resource)
os.getpid = lambda: calls.append(None) or getpid()
if not ctypes.PyDLL(None).fork():
    report()
    os._exit(0)
os.wait()
report()
"""


@pytest.mark.linux
@pytest.mark.parametrize(("advice", "calls"), [("wiped", 0), ("refused", 1), ("ignored", 1)])
def test_fork_from_c_is_noticed_with_and_without_a_wiped_page(advice, calls):
    if advice == "wiped" and fork._wiped_page is None:
        pytest.skip("this kernel cannot wipe a page")
    output = subprocess.check_output([sys.executable, "-c", RAW_FORK, advice], text=True)
    assert output.splitlines() == [f"1 {calls}", f"0 {calls}"]
