"""What a process that was forked from a database's program keeps of it, and what it may do."""

import os
import signal
import sys
import warnings

import argosy
from argosy.node.storage.state.store import StateStore

ALARM_SECONDS = 30  # at the latest then a child ends


def forked(act):
    """A process that does this and ends; its id."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads, which is the point here
        child = os.fork()
    if child == 0:
        signal.alarm(ALARM_SECONDS)
        try:
            act()
        finally:
            os._exit(1)
    return child


def end(child):
    """Has it lived until now?"""
    lives = os.waitpid(child, os.WNOHANG) == (0, 0)
    if lives:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
    return lives


def test_a_child_that_lives_on_keeps_neither_port_nor_links(tmp_path):
    with argosy.open(tmp_path, listen="127.0.0.1:0") as db:
        address = db.runner.engine.transport._listener.address
        child = forked(signal.pause)
    with argosy.open(tmp_path, listen=address) as db:
        db["a"] = b"1"
    assert end(child)


def test_a_database_is_closed_though_a_child_lives_that_was_forked_while_it_opened(tmp_path, monkeypatch):
    children, greet = [], StateStore._await_writer_hello

    def forking(state):
        children.append(forked(signal.pause))
        return greet(state)

    monkeypatch.setattr(StateStore, "_await_writer_hello", forking)
    with argosy.open(tmp_path) as db:
        db["a"] = b"1"
    assert end(*children), "closing has waited for its end"


def test_a_child_opens_what_its_parent_has_closed(tmp_path):
    closed, closes = os.pipe()

    def opens():
        os.close(closes)
        os.read(closed, 1)
        with argosy.open(tmp_path) as db:
            os._exit(int(db["a"]))

    with argosy.open(tmp_path) as db:
        db["a"] = b"7"
        child = forked(opens)
    os.close(closes)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    os.close(closed)


def test_a_child_of_the_child_lets_go_of_nothing_again(tmp_path):
    def forks():
        sys.unraisablehook = lambda _: os._exit(1)
        child = forked(lambda: os._exit(7))
        os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))

    with argosy.open(tmp_path):
        child = forked(forks)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
