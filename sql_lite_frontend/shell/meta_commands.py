"""The shell's meta-commands, each of which is one line that starts with `\\` or `.`.

This module holds the command table, the help and the small commands. The larger ones are in
`sql_lite_frontend/shell/describe.py` and `sql_lite_frontend/shell/transfer/`.
"""

from collections.abc import Callable
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path
from shutil import get_terminal_size
from textwrap import wrap
from typing import TYPE_CHECKING

from argosy.sql.shell import describe, script
from argosy.sql.shell.console.arguments import split_word
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import FORMATTERS
from argosy.sql.shell.transfer import exporter, importer

if TYPE_CHECKING:
    from argosy.sql.shell.shell import Shell

SCRIPT_DEPTH_MAX = 8  # The maximum nesting of included scripts.
USAGE_WIDTH = 42
# Commands of psql and sqlite3, and their equivalents here.
FOREIGN_COMMANDS = {
    ".tables": "\\dt",
    ".indexes": "\\di",
    ".schema": "\\d TABLE",
    ".read": "\\i FILE",
    ".timer": "\\timing",
    ".help": "\\?",
    ".quit": "\\q",
    ".exit": "\\q",
    "\\copy": ".import or .export",
    "\\dt+": "\\dt",
    "\\d+": "\\d",
    "\\l": "\\dt",
}
TOGGLE_VALUES = {"": None, "on": True, "off": False}


@dataclass(frozen=True, slots=True)
class MetaCommand:
    """A meta-command's argument syntax, one-line help and handler."""

    usage: str
    help: str
    handler: "Callable[[Shell, str], None]"


def run_command(shell: "Shell", line: str) -> None:
    """Run the command in `line`. Raises `ShellError`, `ArgosyError` or `OSError` if it fails."""
    name, _, rest = line.rstrip("; \t").partition(" ")
    command = COMMANDS.get(name)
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


def _help(shell: "Shell", _: str) -> None:
    lines = [f"  {f'{name} {each.usage}':<{USAGE_WIDTH}}  {each.help}" for name, each in COMMANDS.items()]
    width = get_terminal_size().columns  # The pager does not wrap long lines.
    shell.screen.show(
        f"{part}\n"
        for line in (HELP_HEADER, *lines, *HELP_FOOTER.splitlines())
        for part in wrap(line, width, subsequent_indent=" " * (USAGE_WIDTH + 4 if line in lines else 4))
    )


def _timing(shell: "Shell", argument: str) -> None:
    shell.timing = _parse_toggle(argument, shell.timing)
    shell.screen.print_status(f"timing is {'on' if shell.timing else 'off'}")


def _expanded(shell: "Shell", argument: str) -> None:
    on = _parse_toggle(argument, shell.mode == "line")
    shell.set_mode("line" if on else shell.unexpanded_mode)
    shell.screen.print_status(f"output format is {shell.mode}")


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
    shell.execute("SHOW NODES")


def _ranges(shell: "Shell", argument: str) -> None:
    shell.execute(f"SHOW RANGES FROM TABLE {argument}" if argument else "SHOW RANGES")


def _import(shell: "Shell", argument: str) -> None:
    importer.import_rows(shell.transfer_context(), argument)


def _export(shell: "Shell", argument: str) -> None:
    exporter.export_rows(shell.transfer_context(), argument)


def _include(shell: "Shell", argument: str) -> None:
    name, rest = split_word(argument)
    if not name or rest:
        raise ShellError("\\i takes exactly one file name")
    if shell.script_depth >= SCRIPT_DEPTH_MAX:
        raise ShellError(f"scripts are nested more than {SCRIPT_DEPTH_MAX} levels deep")
    shell.script_depth += 1
    try:
        with Path(name).expanduser().open(encoding="utf-8-sig", newline="\n") as lines:
            succeeded = script.run_script(shell, lines, name)
    except UnicodeDecodeError as error:
        raise ShellError(f"{name} is not valid UTF-8: {error}") from None
    finally:
        shell.script_depth -= 1
    if not succeeded:
        raise ShellError("")


HELP_HEADER = "A statement ends with ; and can span lines. A command takes one line:"
HELP_FOOTER = f"""\
{importer.HELP}
.export writes .csv, .tsv, .md, and .jsonl, .ndjson or .json with one object per line.
The prompt is => when ready, -> inside a statement, *=> in a transaction, and !=> in a failed transaction.
Ctrl-C cancels a statement, and Ctrl-D exits. FILE and TABLE can be quoted.
"""

COMMANDS: dict[str, MetaCommand] = {
    "\\d": MetaCommand("[TABLE]", "list the tables, or describe one table", describe.describe),
    "\\dt": MetaCommand("", "list the tables", describe.list_tables),
    "\\di": MetaCommand("", "list the indexes", describe.list_indexes),
    "\\df": MetaCommand("", "list the functions", describe.list_functions),
    ".import": MetaCommand(importer.USAGE, "load a file into a table", _import),
    ".export": MetaCommand(exporter.USAGE, "write a table or a query's result to a file", _export),
    "\\nodes": MetaCommand("", "list the nodes", _nodes),
    "\\ranges": MetaCommand("[TABLE]", "list the ranges of the cluster or of a table", _ranges),
    ".mode": MetaCommand(f"[{'|'.join(FORMATTERS)}]", "show or set the output format", _mode),
    "\\x": MetaCommand("[on|off]", "toggle one line per value", _expanded),
    "\\timing": MetaCommand("[on|off]", "toggle the display of each statement's duration", _timing),
    "\\i": MetaCommand("FILE", "run a script up to its first error", _include),
    "\\?": MetaCommand("", "show this help", _help),
    "\\q": MetaCommand("", "quit", _quit),
}
