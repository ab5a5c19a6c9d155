"""How errors are told: state and message, the line of the text with a caret under the place, the hint.

Owns `ShellError`, what a command of the shell fails with. Does not own SQL's errors (sql_lite_frontend/base/errors.py).
Read next: sql_lite_frontend/shell/shell.py.
"""

from rich.cells import cell_len

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.errors import SQLSTATE_NAMES, SqlError
from argosy.sql.shell.console.splitter import is_command

CONTEXT_CHARS_MAX = 100  # characters of the line with the place


class ShellError(Exception):
    """A command of the shell was not carried out; `hint` says what would be. Without a message: why has been told."""

    def __init__(self, message: str, hint: str = "") -> None:
        super().__init__(message)
        self.hint = hint


def format_error(error: Exception, source: str = "", first_line: int = 1) -> str:
    """The lines that tell of an error. `source`: the script; `first_line`: where in it the text begins."""
    if not isinstance(error, SqlError):
        where = f"{source}:{first_line}: " if source else ""
        hint = error.hint if isinstance(error, ShellError) else ""
        if not str(error):
            return _format_hint(hint)
        return escape_control_chars(f"{where}ERROR: {_error_message(error)}") + "\n" + _format_hint(hint)
    position = error.position
    line = first_line + (position[0] - 1 if position else 0)
    where = f"{source}:{line}: " if source else ""
    output = escape_control_chars(f"{where}ERROR {error.state} {SQLSTATE_NAMES[error.state]}: {error.message}") + "\n"
    hint = error.hint
    if position is not None:
        text = error.text.split("\n")[position[0] - 1]
        output += _format_caret(text, position[1] - 1, f"LINE {line}: ")
        if error.state == "42601" and is_command(text.strip()):
            hint = "a command stands between statements: Ctrl-C gives up one that is begun, ; ends it"
    return output + _format_hint(hint)


def _error_message(error: Exception) -> str:
    """An error of the system without its number."""
    if not isinstance(error, OSError) or not error.strerror:
        return str(error)
    return f"{error.filename}: {error.strerror}" if error.filename else error.strerror


def _format_hint(hint: str) -> str:
    return f"HINT: {escape_control_chars(hint)}\n" if hint else ""


def _format_caret(line: str, column: int, prefix: str) -> str:
    """The line, or of a long one what is near the place, and the caret."""
    start = max(0, column - CONTEXT_CHARS_MAX // 2) if len(line) > CONTEXT_CHARS_MAX else 0
    cut = line[start : start + CONTEXT_CHARS_MAX].rstrip()
    before = prefix + ("…" if start else "") + escape_control_chars(line[start:column])
    rest = escape_control_chars(cut[column - start :]) + ("…" if len(line) > start + CONTEXT_CHARS_MAX else "")
    return f"{before}{rest}\n{' ' * cell_len(before)}^\n"
