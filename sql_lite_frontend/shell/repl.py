"""The interactive loop, with its prompt, history and key bindings.

Enter submits the input if it is a terminated statement or a command, and otherwise starts a new line. Ctrl-C discards
the input, and Ctrl-D on an empty line exits.
"""

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.shell.console.splitter import Statement, is_complete, read_lines, split_statements, unfinished_before
from argosy.sql.shell.shell import Shell

try:
    from prompt_toolkit import PromptSession
    from prompt_toolkit.application import get_app
    from prompt_toolkit.filters import Condition
    from prompt_toolkit.history import FileHistory, History, InMemoryHistory
    from prompt_toolkit.key_binding import KeyBindings, KeyPressEvent
    from prompt_toolkit.lexers import PygmentsLexer
    from prompt_toolkit.output import ColorDepth

    from argosy.sql.shell.completion import SqlCompleter
except ImportError as error:
    raise ImportError(
        "the interactive shell needs prompt_toolkit and pygments; run pip install '.[sql]' in a clone of Argosy"
    ) from error

HISTORY_PATH = "argosy/sql-history"  # Relative to $XDG_STATE_HOME.
HISTORY_MODE = 0o600
EDIT_COMMAND = "\\e"  # The only command that may follow an unfinished statement.
COMMAND_ALIASES = {"quit": "\\q", "exit": "\\q", "help": "\\?"}  # Plain words that other shells accept too.


def run(shell: Shell, welcome: str, **prompt_options: Any) -> None:
    """Read and run input until the user quits. `prompt_options` go to `PromptSession`, to replace the terminal."""
    shell.screen.print_status(welcome)
    session: PromptSession[str] = PromptSession(
        history=_open_history(shell),
        complete_while_typing=True,
        lexer=PygmentsLexer.from_filename("statement.sql"),
        multiline=True,
        key_bindings=_key_bindings(),
        prompt_continuation=lambda width, _, wrapped: " " * width if wrapped else "-> ".rjust(width),
        enable_history_search=False,
        color_depth=ColorDepth.MONOCHROME if os.environ.get("NO_COLOR") else None,
        **prompt_options,
    )
    while not shell.quit_requested:
        with shell.canceller.catch_interrupts():
            shell.catalog.refresh()
        draft, shell.draft = shell.draft or "", ""
        try:
            text = session.prompt(
                f"{_transaction_marker(shell)}=> ", default=draft, completer=SqlCompleter(shell.catalog)
            )
        except KeyboardInterrupt:
            continue
        except EOFError:
            break
        shell.draft = unfinished_before(text, EDIT_COMMAND) or ""
        _run_statements(shell, split_input(EDIT_COMMAND if shell.draft else text))
    shell.close()


def _run_statements(shell: Shell, batch: Sequence[Statement]) -> None:
    """Run the statements in order, stopping at the first failure."""
    for number, statement in enumerate(batch, 1):
        if not shell.try_execute(statement) or shell.canceller.interrupts:
            if number < len(batch):
                shell.screen.write_error("The remaining statements were not run.\n")
            break
        if shell.quit_requested:
            break


def split_input(text: str) -> Sequence[Statement]:
    """Split typed or pasted text into statements and commands. The last statement needs no terminator."""
    return list(map(_with_stored_rows, split_statements(read_lines(_resolve_alias(text) or text))))


def _with_stored_rows(statement: Statement) -> Statement:
    """Read the rows of a COPY now, since the statements run only after all of them have been split."""
    if statement.data is None:
        return statement
    try:
        return replace(statement, data=statement.data._replace(pieces=list(statement.data.pieces)))
    except SqlError as error:
        return Statement("", statement.line, error)


def _resolve_alias(text: str) -> str:
    """Return the command for which `text` is an alias, or an empty string."""
    return COMMAND_ALIASES.get(text.strip().rstrip("; ").lower(), "")


def _transaction_marker(shell: Shell) -> str:
    """Return the prompt prefix: `*` in a transaction, `!` in a failed one, and otherwise nothing."""
    if shell.session.transaction is None:
        return ""
    return "!" if shell.session.failed or (shell.postgres is not None and shell.postgres.has_failed) else "*"


class BestEffortHistory(FileHistory):
    """A history file that ignores write errors, so that a full disk does not end the shell."""

    def store_string(self, string: str) -> None:
        """Append an entry if possible."""
        try:
            super().store_string(string)
        except OSError:
            pass


def _open_history(shell: Shell) -> History:
    """Open the history file, which only this user can read. Falls back to an in-memory history."""
    state = os.environ.get("XDG_STATE_HOME")
    path = (Path(state) if state else Path.home() / ".local/state") / HISTORY_PATH
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        os.close(os.open(path, os.O_RDWR | os.O_CREAT, HISTORY_MODE))
    except OSError as error:
        shell.screen.write_error(f"The history will not be saved: {error}\n")
        return InMemoryHistory()
    return BestEffortHistory(path)


def _key_bindings() -> KeyBindings:
    keys = KeyBindings()

    @Condition
    def complete() -> bool:
        text = get_app().current_buffer.text
        return is_complete(text) or bool(_resolve_alias(text) or unfinished_before(text, EDIT_COMMAND))

    @keys.add("enter", filter=complete)
    def _(event: KeyPressEvent) -> None:
        event.current_buffer.validate_and_handle()

    return keys
