"""Tests that Ctrl-C cancels the statement without ending the shell, and lets a commit in progress finish."""

import io
import signal

import pytest

from argosy.node.base.coroutine import Signal, Wait
from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import SqlEngine
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.console.splitter import Statement
from argosy.sql.shell.script import run_script
from argosy.sql.shell.shell import Shell


class InterruptingRunner:
    """A runner that raises SIGINT `presses` times when a coroutine first waits."""

    def __init__(self, runner):
        self._runner = runner
        self.presses = 0

    def run(self, coroutine):
        return self._runner.run(self._with_interrupts(coroutine))

    def _with_interrupts(self, coroutine):
        try:
            effect = next(coroutine)
            while True:
                for _ in range(self.presses):
                    signal.raise_signal(signal.SIGINT)
                self.presses = 0
                effect = coroutine.send((yield effect))
        except StopIteration as end:
            return end.value


@pytest.fixture
def shell(database):
    runner = InterruptingRunner(database.runner)
    new_shell = Shell(SqlEngine(database.router), runner, Screen(io.StringIO(), io.StringIO(), interactive=False))
    new_shell.runner = runner
    assert execute_ok(new_shell, "CREATE TABLE t (k INTEGER PRIMARY KEY)")
    return new_shell


def execute_ok(shell, text):
    return shell.try_execute(Statement(text, 1))


def test_cancelled_statement_has_no_effect(shell):
    before = signal.getsignal(signal.SIGINT)
    original = shell.session.execute

    def interrupted(text):
        signal.raise_signal(signal.SIGINT)
        return original(text)

    shell.session.execute = interrupted
    assert not execute_ok(shell, "INSERT INTO t VALUES (1)")
    assert "57014" in shell.screen.err.getvalue()
    shell.session.execute = original
    assert signal.getsignal(signal.SIGINT) is before
    assert execute_ok(shell, "SELECT count(*) FROM t")
    assert shell.screen.out.getvalue() == "0\n"


def test_first_ctrl_c_does_not_cancel_a_commit(shell):
    assert execute_ok(shell, "BEGIN") and execute_ok(shell, "INSERT INTO t VALUES (1)")
    shell.runner.presses = 1
    assert execute_ok(shell, "COMMIT")
    assert shell.canceller.interrupts == 1, "the interrupt must have been delivered"
    assert execute_ok(shell, "SELECT count(*) FROM t")
    assert shell.screen.out.getvalue() == "1\n"


def test_ctrl_c_during_a_commit_stops_the_script_after_it(shell):
    assert execute_ok(shell, "BEGIN") and execute_ok(shell, "INSERT INTO t VALUES (1)")
    shell.runner.presses = 1
    assert not run_script(shell, "COMMIT; DROP TABLE t", keep_going=True)
    assert shell.must_stop and "line 1 has completed" in shell.screen.err.getvalue()
    assert execute_ok(shell, "SELECT count(*) FROM t")
    assert shell.screen.out.getvalue() == "1\n"


def test_second_ctrl_c_cancels_commit_with_unknown_outcome(shell):
    assert execute_ok(shell, "BEGIN") and execute_ok(shell, "INSERT INTO t VALUES (1)")
    shell.runner.presses = 2
    assert not execute_ok(shell, "COMMIT")
    assert "40003" in shell.screen.err.getvalue()


def test_cancelled_drop_reports_the_remaining_cleanup(shell):
    commit = shell.engine.database.commit_resolving

    def interrupted(transaction, find_conflict):
        result = yield from commit(transaction, find_conflict)
        signal.raise_signal(signal.SIGINT)
        return result

    shell.engine.database.commit_resolving = interrupted
    assert not execute_ok(shell, "DROP TABLE t")
    stderr = shell.screen.err.getvalue()
    assert "57014" in stderr and "the next DROP deletes its remaining rows" in stderr
    shell.engine.database.commit_resolving = commit
    assert not execute_ok(shell, "SELECT k FROM t")
    assert "42P01" in shell.screen.err.getvalue()


def test_interrupt_ends_an_endless_wait(shell):
    def wait():
        shell.canceller.interrupts = 1
        yield from Wait(Signal())

    with pytest.raises(SqlError, match="57014"):
        shell.canceller.run(wait())
