"""The shell's meta-commands, each of which is one line that starts with `\\` or `.`.

This module holds the command table, the help and the small commands. The larger ones are in
`sql_lite_frontend/shell/describe.py`, `sql_lite_frontend/shell/dump/` and `sql_lite_frontend/shell/transfer/`.
"""

import os
import re
import shlex
import subprocess
from collections.abc import Callable
from difflib import get_close_matches
from itertools import compress, islice
from pathlib import Path
from shutil import get_terminal_size
from tempfile import TemporaryDirectory
from textwrap import wrap
from typing import TextIO

from argosy.node.base.records import Record
from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.limits import BATCH_ROWS, STATEMENT_BYTES_MAX
from argosy.sql.base.rows import Rows
from argosy.sql.shell import describe, script
from argosy.sql.shell.console.arguments import split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import FORMATTERS
from argosy.sql.shell.console.splitter import is_complete
from argosy.sql.shell.dump.command import dump_tables
from argosy.sql.shell.psql_copy import syntax
from argosy.sql.shell.psql_copy.command import copy_rows
from argosy.sql.shell.transfer import exporter, importer
lazy from argosy.sql.shell.shell import Shell

SCRIPT_DEPTH_MAX = 8  # The maximum nesting of included scripts.
USAGE_WIDTH = 42
# Commands of psql and sqlite3, and their equivalents here.
FOREIGN_COMMANDS = {
    ".indexes": "\\di",
    ".output": "\\o FILE",
    ".databases": "\\l",
    ".timer": "\\timing",
    "\\dt+": "\\dt",
    "\\d+": "\\d",
}
ALIASES = {"\\connect": "\\c", ".read": "\\i", ".help": "\\?", ".quit": "\\q", ".exit": "\\q"}
COMMAND_NAME = re.compile(r"[^\s(]*")
# pg_dump writes a name with special characters as a connection string.
DUMPED_DATABASE = re.compile(r"""-reuse-previous=on "dbname='(.*)'"\Z""")
TOGGLE_VALUES = {"": None, "on": True, "off": False}

DEFAULT_EDITOR = "vi"
EDITED_FILE_MODE = 0o600
EDITOR_HINT = "set VISUAL or EDITOR to the command of an editor that waits until the file is closed"


class MetaCommand(Record):
    """A meta-command's argument syntax, one-line help and handler."""

    usage: str
    help: str
    handler: "Callable[[Shell, str], None]"


def run_command(shell: "Shell", line: str) -> None:
    """Run the command in `line`. Raises `ShellError`, `ArgosyError` or `OSError` if it fails."""
    line = line.rstrip("; \t\r\n")
    name = COMMAND_NAME.findall(line)[0]
    rest = line[len(name) :]
    command = COMMANDS.get(ALIASES.get(name, name))
    if command is None:
        raise ShellError(f"unknown command {name}", _suggest_command(name))
    if not command.usage and rest.strip():
        raise ShellError(f"{name} takes no arguments", "put each command on its own line")
    command.handler(shell, rest.strip())


def _suggest_command(name: str) -> str:
    """Return a hint that names the command the user probably meant."""
    matches = get_close_matches("\\" + name[1:], COMMANDS, 1) or get_close_matches("." + name[1:], COMMANDS, 1)
    suggestion = FOREIGN_COMMANDS.get(name, matches[0] if matches else "")
    return f"try {suggestion}" if suggestion else "type \\? to list the commands"


def _quit(shell: "Shell", _: str) -> None:
    shell.quit_requested = True


def _connect(shell: "Shell", argument: str) -> None:
    shell.connect_failed = True
    name, rest = split_word(argument)
    if dumped := DUMPED_DATABASE.match(argument):
        name, rest = re.sub(r"\\(.)", r"\1", dumped[1].replace('""', '"')), ""
    if rest:
        raise ShellError("\\c takes only the name of a database", "for another user or cluster, start another shell")
    if name:
        shell.connect(name)
    shell.connect_failed = False
    shell.screen.print_status(escape_control_chars(f"using the database {shell.connection.database}"))


def _help(shell: "Shell", _: str) -> None:
    lines = [f"  {f'{name} {each.usage}':<{USAGE_WIDTH}}  {each.help}" for name, each in COMMANDS.items()]
    width = get_terminal_size().columns  # The pager does not wrap long lines.
    shell.screen.page(
        f"{part}\n"
        for line in (HELP_HEADER, *lines, *HELP_FOOTER.splitlines())
        for part in wrap(line, width, subsequent_indent=" " * (USAGE_WIDTH + 4 if line in lines else 4))
    )


def _timing(shell: "Shell", argument: str) -> None:
    shell.timing = _parse_toggle(argument, shell.timing)
    shell.screen.print_status(f"timing is {'on' if shell.timing else 'off'}")


def _trace(shell: "Shell", argument: str) -> None:
    shell.tracing = _parse_toggle(argument, shell.tracing)
    shell.screen.print_status(f"tracing is {'on' if shell.tracing else 'off'}")


def _expanded(shell: "Shell", argument: str) -> None:
    on = _parse_toggle(argument, shell.mode == "line")
    shell.set_mode("line" if on else shell.unexpanded_mode)
    shell.screen.print_status(f"output format is {shell.mode}")


def _headers(shell: "Shell", argument: str) -> None:
    if not argument:
        raise ShellError(".headers needs on or off")
    shell.headers = _parse_toggle(argument.lower(), False)
    shell.screen.print_status(f"headers are {'on' if shell.headers else 'off'} in the tabs and csv formats")


def _output(shell: "Shell", argument: str) -> None:
    name, rest = split_word(argument)
    if argument.startswith("|"):
        raise ShellError("\\o cannot write to a program", "write to a file, or pipe the output of argosy sql")
    if rest:
        raise ShellError("\\o takes one file name", "put a name that contains spaces in quotes")
    shell.screen.redirect(Path(name).expanduser() if name else None)
    shell.screen.print_status(escape_control_chars(f"results go to {name or 'standard output'}"))


def _edit(shell: "Shell", _: str) -> None:
    """Edit the draft, or else the last statement, and run the result. At a prompt, unfinished text is the new draft."""
    text = shell.draft or shell.last_statement
    if text and not shell.draft:
        text += ";" if is_complete(f"{text};") else "\n;"
    edited = _edit_text(f"{text}\n" if text else "", shell.screen.interactive).rstrip()
    shell.canceller.interrupts = 0  # A Ctrl-C in the editor was meant for the editor.
    if edited == text:  # Leaving the editor without saving must not repeat a write.
        shell.screen.print_status("nothing was changed, so nothing was run")
    elif shell.draft is not None and not is_complete(edited):
        shell.draft = edited
    else:
        shell.draft = shell.draft and ""
        _run_nested(shell, edited, "")


def _edit_text(text: str, interactive: bool) -> str:
    """Open `text` in `$VISUAL` or `$EDITOR`, and return what was saved. Raises `ShellError` if the editor fails.

    The file has a private directory, which also hides the editor's backup files and is deleted afterwards. Unless the
    shell is `interactive`, the editor gets no input, because it would consume the rest of a piped script.
    """
    command = os.environ.get("VISUAL", "").strip() or os.environ.get("EDITOR", "").strip() or DEFAULT_EDITOR
    with TemporaryDirectory(prefix="argosy-") as directory:
        path = Path(directory, "statement.sql")
        path.touch(EDITED_FILE_MODE)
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


def _parse_toggle(argument: str, current: bool) -> bool:
    if argument not in TOGGLE_VALUES:
        raise ShellError(f"expected on or off, got {argument}")
    value = TOGGLE_VALUES[argument]
    return not current if value is None else value


def _mode(shell: "Shell", argument: str) -> None:
    if argument and argument not in FORMATTERS:
        raise ShellError(f"unknown output format {argument}", f"use one of: {', '.join(FORMATTERS)}")
    shell.set_mode(argument or shell.mode)
    shell.screen.print_status(f"output format is {shell.mode}")


def _nodes(shell: "Shell", _: str) -> None:
    """List the nodes. A table omits the counts that add up both planes, which the formats for programs keep."""
    result = shell.run(shell.session.execute("SHOW NODES"))
    shown = [shell.mode != "table" or name not in ("replicas", "leads") for name in result.columns]
    batches = ([tuple(compress(row, shown)) for row in rows] for rows in shell.batches(result))
    shell.show(list(compress(result.columns, shown)), batches)


def _ranges(shell: "Shell", argument: str) -> None:
    shell.execute(f"SHOW RANGES FROM TABLE {argument}" if argument else "SHOW RANGES")


def _mappings(shell: "Shell", argument: str) -> None:
    if shell.list_mappings is None:
        raise ShellError("this shell cannot read mappings", "run argosy mappings")
    columns, rows = shell.list_mappings(*split_word(argument))

    def next_batch() -> Rows:
        shell.transfer_context().raise_if_cancelled()
        return list(islice(rows, BATCH_ROWS))

    shell.show(columns, iter(next_batch, []))


def _import(shell: "Shell", argument: str) -> None:
    if split_word(argument)[0] in importer.STANDARD_INPUT and shell.reads_standard_input:
        raise ShellError("standard input holds the statements, so it cannot hold the rows too", "pass .import with -c")
    importer.import_rows(shell.transfer_context(), argument)


def _export(shell: "Shell", argument: str) -> None:
    exporter.export_rows(shell.transfer_context(), argument)


def _copy(shell: "Shell", argument: str) -> None:
    copy_rows(shell.transfer_context(), argument)


def _dump(shell: "Shell", argument: str) -> None:
    dump_tables(shell.transfer_context(), argument)


def _include(shell: "Shell", argument: str) -> None:
    name, rest = split_word(argument)
    if not name or rest:
        raise ShellError("\\i takes exactly one file name")
    try:
        with Path(name).expanduser().open(encoding="utf-8-sig", newline="") as stream:
            _run_nested(shell, stream, name)
    except UnicodeDecodeError as error:
        raise ShellError(f"{name} is not valid UTF-8: {error}") from None


def _run_nested(shell: "Shell", text: TextIO | str, source: str) -> None:
    if shell.script_depth >= SCRIPT_DEPTH_MAX:
        raise ShellError(f"scripts are nested more than {SCRIPT_DEPTH_MAX} levels deep")
    shell.script_depth += 1
    try:
        succeeded = script.run_script(shell, text, source)
    finally:
        shell.script_depth -= 1
    if not succeeded:
        raise ShellError("")


HELP_HEADER = "A statement ends with ; and can span lines. A command takes one line:"
HELP_FOOTER = f"""\
{importer.HELP}
.export writes .csv, .tsv, .md, and .jsonl, .ndjson or .json with one object per line.
  NESTED writes a JSON column as JSON instead of as a string.
  A spreadsheet may run .csv and .tsv text that starts with =, +, -, @, tab or CR, so such text needs an option.
  GUARD FORMULAS puts ' before it, which changes the values. EXACT writes it unchanged.
The prompt is => when ready, -> inside a statement, *=> in a transaction, and !=> in a failed transaction.
Ctrl-C cancels a statement, and Ctrl-D exits. FILE and TABLE can be quoted. .help, .read, .quit and .exit work too.
"""

COMMANDS: dict[str, MetaCommand] = {
    "\\d": MetaCommand("[TABLE]", "list the tables, or describe one table", describe.describe),
    "\\dt": MetaCommand("", "list the tables", describe.list_tables),
    ".tables": MetaCommand("[PATTERN]", "list the table names that match a LIKE pattern", describe.list_table_names),
    ".schema": MetaCommand("[TABLE …]", "show the CREATE statements of tables", describe.show_schema),
    ".dump": MetaCommand("[TABLE …]", "write tables and their rows as a SQL script", _dump),
    "\\di": MetaCommand("", "list the indexes", describe.list_indexes),
    "\\dv": MetaCommand("", "list the views", describe.list_views),
    "\\ds": MetaCommand("", "list the sequences", describe.list_sequences),
    "\\df": MetaCommand("", "list the functions", describe.list_functions),
    ".import": MetaCommand(importer.USAGE, "load a file into a table", _import),
    ".export": MetaCommand(exporter.USAGE, "write a table or a query's result to a file", _export),
    "\\copy": MetaCommand(syntax.USAGE, "copy rows in PostgreSQL's text or CSV format", _copy),
    ".mappings": MetaCommand("[NAME [cbor|json]]", "list the mappings, or the items of one", _mappings),
    "\\nodes": MetaCommand("", "list the nodes, with their part in each plane", _nodes),
    "\\l": MetaCommand("", "list the databases and their tables", describe.list_databases),
    "\\c": MetaCommand("[DATABASE]", "show the database, or continue in another one", _connect),
    "\\conninfo": MetaCommand("", "show the data directory or the cluster's address", describe.show_connection),
    "\\ranges": MetaCommand("[TABLE]", "list the ranges of the cluster or of a table", _ranges),
    ".mode": MetaCommand(f"[{'|'.join(FORMATTERS)}]", "show or set the output format", _mode),
    "\\x": MetaCommand("[on|off]", "toggle one line per value", _expanded),
    ".headers": MetaCommand("on|off", "show or hide the column names in tabs and csv", _headers),
    "\\o": MetaCommand("[FILE]", "write results to a file, or to standard output again", _output),
    "\\e": MetaCommand("", "edit the current or last statement, and run it", _edit),
    "\\timing": MetaCommand("[on|off]", "toggle the display of each statement's duration", _timing),
    ".trace": MetaCommand("[on|off]", "toggle the display of each statement's requests", _trace),
    "\\i": MetaCommand("FILE", "run a script up to its first error", _include),
    "\\?": MetaCommand("", "show this help", _help),
    "\\q": MetaCommand("", "quit", _quit),
}
