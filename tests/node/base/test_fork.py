"""Tests of forking a process whose threads drive a node."""

import gc
import os
import signal
import sys
import threading
import warnings
from types import SimpleNamespace

import pytest

from argosy.node.base import fork
from argosy.node.base.errors import NodeError
from argosy.node.base.fork import _wait_for_hidden_locks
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


def test_no_collection_can_start_while_other_threads_are_inspected(monkeypatch):
    could_collect, current_frames = [], sys._current_frames
    monkeypatch.setattr(sys, "_current_frames", lambda: could_collect.append(gc.isenabled()) or current_frames())
    was_enabled = gc.isenabled()
    _wait_for_hidden_locks()
    assert set(could_collect) == {False} and gc.isenabled() == was_enabled
