"""Helpers for the tests that load the dumps of other databases."""

import io
from pathlib import Path

from argosy.sql.shell.script import run_script

FIXTURES = Path(__file__).parent / "fixtures"


def load(shell, content, keep_going=False):
    """Run a script as `-f` does, and return whether it succeeded and what it printed to standard error."""
    content = content if isinstance(content, bytes) else content.encode()
    before = len(shell.screen.err.getvalue())
    succeeded = run_script(shell, io.TextIOWrapper(io.BytesIO(content), "utf-8-sig", newline=""), "dump", keep_going)
    return succeeded, shell.screen.err.getvalue()[before:]


def sqlite_dump(source):
    return "PRAGMA foreign_keys=OFF;\n" + "\n".join(source.iterdump())
