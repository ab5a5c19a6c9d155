"""The shell's own commands: each is one line that begins with `\\` or `.`.

Owns their names, their help and the small ones. Does not own the larger ones (sql_lite_frontend/shell/describe.py,
importing.py, exporting.py). Read next: sql_lite_frontend/shell/transfer/importer.py.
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

SCRIPT_DEPTH_MAX = 8  # files that are carried out within each other
USAGE_WIDTH = 42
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
}  # what other shells call it -> what it is here
TOGGLE_VALUES = {"": None, "on": True, "off": False}


@dataclass(frozen=True, slots=True)
class MetaCommand:
    """A command: what may follow its name, what it does in a line, and how."""

    usage: str
    help: str
    handler: "Callable[[Shell, str], None]"


def run_command(shell: "Shell", line: str) -> None:
    """Carry one out. Raises ShellError, ArgosyError or OSError."""
    name, _, rest = line.rstrip("; \t").partition(" ")
    command = COMMANDS.get(name)
    if command is None:
        raise ShellError(f"there is no command {name}", _suggest_command(name))
    if not command.usage and rest.strip():
        raise ShellError(f"nothing follows {name}", "a command is a line of its own")
    command.handler(shell, rest.strip())


def _suggest_command(name: str) -> str:
    """A hint at the command that was meant."""
    near = get_close_matches("\\" + name[1:], COMMANDS, 1) or get_close_matches("." + name[1:], COMMANDS, 1)
    return FOREIGN_COMMANDS.get(name, near[0] if near else "\\? lists all commands")


def _quit(shell: "Shell", _: str) -> None:
    shell.quit_requested = True


def _help(shell: "Shell", _: str) -> None:
    lines = [f"  {f'{name} {each.usage}':<{USAGE_WIDTH}}  {each.help}" for name, each in COMMANDS.items()]
    width = get_terminal_size().columns  # a pager cuts what is longer
    shell.screen.show(
        f"{part}\n"
        for line in (HELP_HEADER, *lines, *HELP_FOOTER.splitlines())
        for part in wrap(line, width, subsequent_indent=" " * (USAGE_WIDTH + 4 if line in lines else 4))
    )


def _timing(shell: "Shell", argument: str) -> None:
    shell.timing = _parse_toggle(argument, shell.timing)
    shell.screen.print_status(f"time is {'told' if shell.timing else 'not told'}")


def _expanded(shell: "Shell", argument: str) -> None:
    on = _parse_toggle(argument, shell.mode == "line")
    shell.set_mode("line" if on else shell.unexpanded_mode)
    shell.screen.print_status(f"results are in the form {shell.mode}")


def _parse_toggle(argument: str, current: bool) -> bool:
    if argument not in TOGGLE_VALUES:
        raise ShellError(f"{argument} is neither on nor off")
    value = TOGGLE_VALUES[argument]
    return not current if value is None else value


def _mode(shell: "Shell", argument: str) -> None:
    if argument and argument not in FORMATTERS:
        raise ShellError(f"there is no form {argument}", f"there are: {', '.join(FORMATTERS)}")
    shell.set_mode(argument or shell.mode)
    shell.screen.print_status(f"results are in the form {shell.mode}")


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
        raise ShellError("\\i takes one file")
    if shell.script_depth >= SCRIPT_DEPTH_MAX:
        raise ShellError(f"more than {SCRIPT_DEPTH_MAX} files within each other")
    shell.script_depth += 1
    try:
        with Path(name).expanduser().open(encoding="utf-8-sig", newline="\n") as lines:
            succeeded = script.run_script(shell, lines, name)
    except UnicodeDecodeError as error:
        raise ShellError(f"{name} is not UTF-8: {error}") from None
    finally:
        shell.script_depth -= 1
    if not succeeded:
        raise ShellError("")


HELP_HEADER = "A statement ends with ; and may have many lines. A command is one line:"
HELP_FOOTER = f"""\
.import takes .csv and .tsv, and .jsonl, .ndjson or .json with an object a line; .export the same and .md.
  OPTIONS are {importer.OPTIONS}, in this order.
  The first line of .csv and .tsv names columns, or is a row if it names none of a table that is there; it is told.
  A table that is not there is made: types are guessed, and the key is the first column whose values differ, or line.
  An empty field is NULL and "" is empty text; with NULL 'NA' also NA is NULL. Each batch of rows is a transaction.
  A row that cannot be taken is refused alone, with its line and why, and then the exit status is 1.
The prompt is => between statements, -> within one, *=> in an open transaction, !=> in one that has failed.
Ctrl-C ends a statement, Ctrl-D the shell. FILE and TABLE may stand in quotes.
"""

COMMANDS: dict[str, MetaCommand] = {
    "\\d": MetaCommand("[TABLE]", "all tables; or a table's columns, key and indexes", describe.describe),
    "\\dt": MetaCommand("", "all tables", describe.list_tables),
    "\\di": MetaCommand("", "all indexes", describe.list_indexes),
    "\\df": MetaCommand("", "all functions", describe.list_functions),
    ".import": MetaCommand(importer.USAGE, "rows of a file into a table", _import),
    ".export": MetaCommand(exporter.USAGE, "rows of a table or query into a file", _export),
    "\\nodes": MetaCommand("", "the cluster's nodes", _nodes),
    "\\ranges": MetaCommand("[TABLE]", "the ranges of the cluster, or of a table", _ranges),
    ".mode": MetaCommand(f"[{'|'.join(FORMATTERS)}]", "the form of results", _mode),
    "\\x": MetaCommand("[on|off]", "a line for each value, or not", _expanded),
    "\\timing": MetaCommand("[on|off]", "tell how long each statement takes, or not", _timing),
    "\\i": MetaCommand("FILE", "carry out a file of statements; its first error ends it", _include),
    "\\?": MetaCommand("", "this help", _help),
    "\\q": MetaCommand("", "leave", _quit),
}
