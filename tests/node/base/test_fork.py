"""A process forked from one whose threads move a node."""

import os
import signal
import threading
import warnings
from types import SimpleNamespace

import pytest

from argosy.node.base import fork
from argosy.node.base.errors import NodeError
from tests.node.support.caller_threads import TIMEOUT_SECONDS, CallerThreads
from tests.node.support.fake_node import PLAIN


def test_a_forked_child_does_not_wait_for_threads_that_it_lacks() -> None:
    callers = CallerThreads()
    held = callers.start_blocked()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads, which is the point here
        child = os.fork()
    if child == 0:
        signal.alarm(int(TIMEOUT_SECONDS))
        try:
            callers.call(PLAIN)
        except NodeError:
            os._exit(7)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    held.finish()
    callers.join()
    assert callers.call(PLAIN)
    callers.close()


def test_a_fork_waits_for_who_is_coding(monkeypatch: pytest.MonkeyPatch) -> None:
    coding, ends = threading.Event(), threading.Event()

    def code() -> None:
        coding.set()
        ends.wait(TIMEOUT_SECONDS)

    def wait(_: float) -> None:
        assert thread.is_alive()
        ends.set()
        thread.join(TIMEOUT_SECONDS)

    thread = threading.Thread(target=code)
    thread.start()
    assert coding.wait(TIMEOUT_SECONDS)
    pausing = SimpleNamespace(get_ident=threading.get_ident, Event=lambda: SimpleNamespace(wait=wait))
    monkeypatch.setattr(fork, "threading", pausing)
    monkeypatch.setattr(fork, "CODEC_FUNCTIONS", {code.__code__})
    fork._wait_for_codec()
    assert not thread.is_alive()
