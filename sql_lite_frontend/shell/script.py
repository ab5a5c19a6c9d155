"""Statements and commands of a text: a file, a pipe or an option. The first that fails ends it, if nobody says not to.

Read next: sql_lite_frontend/shell/console/splitter.py.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from argosy.sql.shell.console.splitter import split_statements

if TYPE_CHECKING:
    from argosy.sql.shell.shell import Shell


def run_script(shell: "Shell", lines: Iterable[str], source: str = "", keep_going: bool = False) -> bool:
    """Lines with their line breaks; True if all was carried out. A command is a line of its own. Ctrl-C ends it."""
    succeeded = True
    for statement in split_statements(lines):
        if not shell.try_execute(statement, source):
            succeeded = False
            if not keep_going or shell.canceller.interrupts:
                return False
        if shell.quit_requested:
            break
    return succeeded
