"""A person types: the prompt, history, keys, and one statement or command after another.

Enter ends the input where a statement has its end or a line is a command; else it begins another line. Ctrl-C gives up
what is typed, Ctrl-D on an empty line leaves. Owns the prompt and where the history is kept. Does not own completion
(sql_lite_frontend/shell/completion.py) nor what a statement does (sql_lite_frontend/shell/shell.py).
Read next: sql_lite_frontend/shell/completion.py.
"""

import os
from collections.abc import Sequence
from io import StringIO
from pathlib import Path
from typing import Any

from argosy.sql.shell.console.splitter import Statement, is_complete, split_statements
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
    raise ImportError("the shell needs prompt_toolkit and pygments: pip install 'argosy[sql]'") from error

HISTORY_PATH = "argosy/sql-history"  # below the user's folder of state
HISTORY_MODE = 0o600
COMMAND_ALIASES = {"quit": "\\q", "exit": "\\q", "help": "\\?"}  # without a sign, as every shell knows them


def run(shell: Shell, welcome: str, **prompt_options: Any) -> None:
    """Read and carry out, until the person leaves. `ports`: another input and output than the terminal."""
    shell.screen.print_status(welcome)
    session: PromptSession[str] = PromptSession(
        history=_open_history(shell),
        completer=SqlCompleter(shell.catalog),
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
        try:
            text = session.prompt(f"{_transaction_marker(shell)}=> ")
        except KeyboardInterrupt:
            continue
        except EOFError:
            break
        _run_statements(shell, split_input(text))
    shell.close()


def _run_statements(shell: Shell, batch: Sequence[Statement]) -> None:
    """One after another, up to the first that fails."""
    for number, statement in enumerate(batch, 1):
        if not shell.try_execute(statement):
            if number < len(batch):
                shell.screen.write_error("What stands behind it is not carried out.\n")
            break
        if shell.quit_requested:
            break


def split_input(text: str) -> Sequence[Statement]:
    """What was typed or pasted: statements, the last of which needs no end, and commands between them."""
    return list(split_statements(StringIO(_resolve_alias(text) or text)))


def _resolve_alias(text: str) -> str:
    """The command that a word stands for; empty if it is none of those."""
    return COMMAND_ALIASES.get(text.strip().rstrip("; ").lower(), "")


def _transaction_marker(shell: Shell) -> str:
    """Before the prompt: `*` in an open transaction, `!` in one that has failed."""
    if shell.session.transaction is None:
        return ""
    return "!" if shell.session.failed else "*"


class BestEffortHistory(FileHistory):
    """What was typed, in a file; a disk that is full by now ends nothing."""

    def store_string(self, string: str) -> None:
        """Add a text."""
        try:
            super().store_string(string)
        except OSError:
            pass


def _open_history(shell: Shell) -> History:
    """Kept for the next time, for this user only; where that cannot be, until the end."""
    state = os.environ.get("XDG_STATE_HOME")
    path = (Path(state) if state else Path.home() / ".local/state") / HISTORY_PATH
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        os.close(os.open(path, os.O_RDWR | os.O_CREAT, HISTORY_MODE))
    except OSError as error:
        shell.screen.write_error(f"What you type is not kept: {error}\n")
        return InMemoryHistory()
    return BestEffortHistory(path)


def _key_bindings() -> KeyBindings:
    keys = KeyBindings()

    @Condition
    def complete() -> bool:
        text = get_app().current_buffer.text
        return not text.strip() or bool(_resolve_alias(text)) or is_complete(text)

    @keys.add("enter", filter=complete)
    def _(event: KeyPressEvent) -> None:
        event.current_buffer.validate_and_handle()

    return keys
