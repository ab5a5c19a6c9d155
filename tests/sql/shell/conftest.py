"""Fixtures for a shell on an in-process node, with captured output.

The tests of a module share one node, and each test starts without tables.
"""

import io

import pytest

import argosy
from argosy.sql.session.session import SqlEngine
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.console.splitter import Statement
from argosy.sql.shell.shell import Shell
from tests.sql.support.sync_session import SyncSession


class ShellHarness(Shell):
    """A shell with helper methods for tests."""

    def rows(self, text):
        with self.canceller.catch_interrupts():
            result = self.run(self.session.execute(text))
            return [row for batch in self.batches(result) for row in batch]

    def run_command(self, line):
        """Run a command and return its standard error output, prefixed with `ok ` if it succeeded."""
        before = len(self.screen.err.getvalue())
        succeeded = self.try_execute(Statement(line, 1))
        return ("ok " if succeeded else "") + self.screen.err.getvalue()[before:]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("shell") / "one") as database:
        yield database


@pytest.fixture
def database(node):
    """Return a database without tables."""
    run = SyncSession(SqlEngine(node.router), node.runner.run)
    for (name,) in run("SHOW TABLES"):
        run(f'DROP TABLE "{name}"')
    return node


@pytest.fixture
def shell(database):
    return ShellHarness(
        SqlEngine(database.router), database.runner, Screen(io.StringIO(), io.StringIO(), interactive=False)
    )


@pytest.fixture
def load(shell, tmp_path):
    """Return a function that writes a file, imports it and returns the result of `run_command`."""

    def import_file(name, text, arguments):
        path = tmp_path / name
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        return shell.run_command(f".import '{path}' {arguments}")

    return import_file
