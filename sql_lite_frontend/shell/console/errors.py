"""The shell's error type, and the formatting of errors.

A SQL error is printed as its SQLSTATE and message, the source line with a caret under the position, and a hint.
"""

from rich.cells import cell_len

from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.errors import LINE_BREAK, SqlError, shown
from argosy.sql.shell.console.splitter import is_command

CONTEXT_CHARS_MAX = 100  # The maximum number of characters shown of the source line.


class ShellError(Exception):
    """The failure of a meta-command, with an optional hint.

    An empty message means that the cause has already been printed.
    """

    def __init__(self, message: str, hint: str = "") -> None:
        super().__init__(shown(message))
        self.hint = shown(hint)


def format_error(error: Exception, source: str = "", first_line: int = 1) -> str:
    """Format an error. `source` names the script, and `first_line` is the line where the statement starts in it."""
    if not isinstance(error, SqlError):
        location = f"{source}:{first_line}: " if source else ""
        hint = error.hint if isinstance(error, ShellError) else ""
        if not str(error):
            return _format_hint(hint)
        return escape_control_chars(f"{location}ERROR: {_error_message(error)}") + "\n" + _format_hint(hint)
    position = error.position
    line = first_line + (position[0] - 1 if position else 0)
    location = f"{source}:{line}: " if source else ""
    output = escape_control_chars(f"{location}ERROR {error.summary}") + "\n"
    hint = error.hint
    if position is not None:
        text = LINE_BREAK.split(error.text)[position[0] - 1]
        output += _format_caret(text, position[1] - 1, f"LINE {line}: ")
        if error.state == "42601" and is_command(text.strip()):
            hint = "a command cannot be inside a statement; end the statement with ; or discard it with Ctrl-C"
    return output + _format_hint(hint)


def _error_message(error: Exception) -> str:
    """Return the error's message, without the errno prefix of an `OSError`."""
    if not isinstance(error, OSError) or not error.strerror:
        return str(error)
    return f"{error.filename}: {error.strerror}" if error.filename else error.strerror


def _format_hint(hint: str) -> str:
    return f"HINT: {escape_control_chars(hint)}\n" if hint else ""


def _format_caret(line: str, column: int, prefix: str) -> str:
    """Return the line and a caret under `column`. A long line is cut to the part around that column."""
    start = max(0, column - CONTEXT_CHARS_MAX // 2) if len(line) > CONTEXT_CHARS_MAX else 0
    excerpt = line[start : start + CONTEXT_CHARS_MAX].rstrip()
    before = prefix + ("…" if start else "") + escape_control_chars(line[start:column])
    rest = escape_control_chars(excerpt[column - start :]) + ("…" if len(line) > start + CONTEXT_CHARS_MAX else "")
    return f"{before}{rest}\n{' ' * cell_len(before)}^\n"
