"""A shell on a node in this process whose input and output nobody looks at, and what its commands tell.

One node for all tests of a module; each test begins without tables.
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
    """A shell, and what a test asks of it."""

    def rows(self, text):
        with self.canceller.catch_interrupts():
            result = self.run(self.session.execute(text))
            return [row for batch in self.batches(result) for row in batch]

    def run_command(self, line):
        """What a command tells on standard error; `ok` before it if it was carried out."""
        before = len(self.screen.err.getvalue())
        succeeded = self.try_execute(Statement(line, 1))
        return ("ok " if succeeded else "") + self.screen.err.getvalue()[before:]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("shell") / "one") as database:
        yield database


@pytest.fixture
def database(node):
    """A database without tables."""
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
    """Import this text, and give what is told on standard error, `ok` before it if all is in."""

    def carried_out(name, text, rest):
        path = tmp_path / name
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        return shell.run_command(f".import '{path}' {rest}")

    return carried_out
