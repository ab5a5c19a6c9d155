"""Tests of calls that a finalizer makes in one of Argosy's own threads."""

import threading
from concurrent.futures import Future
from contextlib import closing

import pytest

import argosy
from argosy import dbapi
from argosy.node.base.threads import own_threads

WAIT_SECONDS = 60


class Intruder:
    """A profiler that runs a function in the middle of a thread's work, as the garbage collector does."""

    def __init__(self):
        self._jobs = {}

    def __call__(self, *_):
        thread = threading._active.get(threading.get_ident())
        if thread is not None and (job := self._jobs.pop(thread.name, None)):
            function, outcome = job
            try:
                outcome.set_result(function())
            except Exception as error:
                outcome.set_exception(error)

    def submit(self, thread_name, function):
        outcome = Future()
        self._jobs[thread_name] = function, outcome
        return outcome


@pytest.fixture
def intruder():
    intruder = Intruder()
    threading.setprofile(intruder)
    yield intruder
    threading.setprofile(None)


@pytest.mark.parametrize("thread_name", ["argosy shared", "argosy-journal"])
def test_calls_are_refused_and_other_writers_go_on(tmp_path, intruder, thread_name):
    def error_of(function):
        outcome = intruder.submit(thread_name, function)
        db["other"] = "1"
        return outcome.exception(WAIT_SECONDS)

    with argosy.open(tmp_path, shared=True) as db, closing(dbapi.connect(db)) as connection:
        for call in (lambda: db.put("refused", "1"), lambda: connection.execute("CREATE TABLE t (k INT)")):
            error = error_of(call)
            assert isinstance(error, RuntimeError) and "own threads" in str(error)
        assert error_of(connection.close) is None
        assert "refused" not in db


def test_close_finishes_in_another_thread(tmp_path, intruder):
    before = set(own_threads.values())
    db = argosy.open(tmp_path, shared=True)
    threads = set(own_threads.values()) - before
    intruder.submit("argosy shared", db.close).result(WAIT_SECONDS)
    for each in threads:
        each.join(WAIT_SECONDS)
    argosy.open(tmp_path).close()
