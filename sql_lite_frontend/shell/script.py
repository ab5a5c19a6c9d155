"""Execution of scripts from a file, a pipe or a command-line option."""

from typing import TYPE_CHECKING, TextIO

from argosy.sql.shell.console.splitter import read_lines, split_statements

if TYPE_CHECKING:
    from argosy.sql.shell.shell import Shell


def run_script(shell: "Shell", script: TextIO | str, source: str = "", keep_going: bool = False) -> bool:
    """Run the statements and commands in `script`, and return whether all of them succeeded.

    A stream must have been opened with `newline=""`. The script stops at the first failure unless `keep_going` is set,
    and always stops after Ctrl-C. `source` names the script in error messages.
    """
    succeeded = True
    for statement in split_statements(read_lines(script)):
        if not shell.try_execute(statement, source):
            succeeded = False
            if not keep_going or shell.canceller.interrupts:
                return False
        if shell.quit_requested:
            break
    return succeeded
