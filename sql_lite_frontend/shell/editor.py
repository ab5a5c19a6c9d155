"""Editing of a statement in the user's editor, for `\\e`."""

import os
import shlex
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from argosy.sql.base.limits import STATEMENT_BYTES_MAX
from argosy.sql.shell.console.errors import ShellError

DEFAULT_EDITOR = "vi"
FILE_MODE = 0o600
EDITOR_HINT = "set VISUAL or EDITOR to the command of an editor that waits until the file is closed"


def edit_text(text: str, interactive: bool) -> str:
    """Open `text` in `$VISUAL` or `$EDITOR`, and return what was saved. Raises `ShellError` if the editor fails.

    The file has a private directory, which also hides the editor's backup files and is deleted afterwards. Unless the
    shell is `interactive`, the editor gets no input, because it would consume the rest of a piped script.
    """
    command = os.environ.get("VISUAL", "").strip() or os.environ.get("EDITOR", "").strip() or DEFAULT_EDITOR
    with TemporaryDirectory(prefix="argosy-") as directory:
        path = Path(directory, "statement.sql")
        path.touch(FILE_MODE)
        path.write_bytes(text.encode(errors="surrogatepass"))
        try:
            status = subprocess.call([*shlex.split(command), path], stdin=None if interactive else subprocess.DEVNULL)
        except (OSError, ValueError) as error:
            raise ShellError(f"cannot start the editor {command}: {error}", EDITOR_HINT) from None
        if status:
            raise ShellError(f"the editor {command} exited with status {status}, so nothing was run")
        if path.stat().st_size > STATEMENT_BYTES_MAX:
            message = f"the edited text is longer than the limit of {STATEMENT_BYTES_MAX} bytes"
            raise ShellError(message, "save it in a file, and run that with \\i FILE")
        try:
            return path.read_bytes().decode("utf-8-sig")
        except UnicodeDecodeError:
            raise ShellError("the edited text is not valid UTF-8", "make the editor save it as UTF-8") from None
