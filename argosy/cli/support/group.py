"""The top-level click group, which imports commands on demand and reports expected errors."""

import atexit
import gc
import sys
from collections import UserDict
from collections.abc import Iterable, Mapping
from typing import Any

import click
from click.shell_completion import CompletionItem

from argosy.cli.support.streams import flush, flushed_on_exit
from argosy.node.base.errors import NodeError
from argosy.node.base.imports import import_tree, promote_young_objects
from argosy.txn.protocol.errors import OPERATION_ERRORS, OutcomeUnknown
lazy from argosy.node.storage.disk.space import DISK_FULL_ERRNOS

IMPORTED_OBJECTS = 300_000  # more than the modules of the SQL shell create


class _LazyCommands(UserDict[str, Any]):
    """Commands by name. It stores module names, and looking up NAME imports `NAME_command` from its module."""

    def __getitem__(self, name: str) -> click.Command:
        command: click.Command = getattr(import_tree(self.data[name]), f"{name}_command")
        return command


def write_sections(
    formatter: click.HelpFormatter, sections: Mapping[str, Iterable[str]], summaries: Mapping[str, str]
) -> None:
    """List the names of commands under their headings, with all summaries in one column."""
    width = max(len(name) for names in sections.values() for name in names)
    for heading, names in sections.items():
        with formatter.section(heading):
            formatter.write_dl([(name.ljust(width), summaries[name]) for name in names])


class CliGroup(click.Group):
    """A click group that reports expected errors in one line. Bugs keep their traceback."""

    def __init__(self, name: str, sections: Mapping[str, Mapping[str, tuple[str, str]]], **named: Any) -> None:
        """Register the commands. `sections` has the module and the summary of each, under its heading in `--help`."""
        commands = {command: entry for section in sections.values() for command, entry in section.items()}
        modules = {command: f"argosy.cli.{module}" for command, (module, _) in commands.items()}
        super().__init__(name, commands=_LazyCommands(modules), **named)
        self._sections = sections
        self._summaries = {command: summary for command, (_, summary) in commands.items()}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands in `--help` without importing them."""
        write_sections(formatter, self._sections, self._summaries)

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete a command name or an option without importing the commands."""
        names = sorted(name for name in self._summaries if name.startswith(incomplete))
        options = click.Command.shell_complete(self, ctx, incomplete)
        return [*(CompletionItem(name, help=self._summaries[name]) for name in names), *options]

    def main(self, *arguments: Any, **named: Any) -> Any:
        """Run the command line, without printing an error if the reader of the output has gone away."""
        # Imports create many objects and no garbage. Collections during them, and at the exit, would be wasted.
        thresholds = gc.get_threshold()
        gc.set_threshold(IMPORTED_OBJECTS)
        atexit.register(gc.freeze)
        try:
            with flushed_on_exit():
                return super().main(*arguments, **named)
        finally:
            promote_young_objects()
            gc.set_threshold(*thresholds)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command, and turn errors that the user can act on into one line and exit status 1."""
        try:
            return super().invoke(ctx)
        except OutcomeUnknown as error:
            hint = f", with `argosy outcome {error.ticket.hex()}`" if error.ticket else ""
            raise click.ClickException(f"{error}{hint}") from error
        except (NodeError, *OPERATION_ERRORS) as error:
            raise click.ClickException(str(error)) from error
        except OSError as error:
            if error.errno not in DISK_FULL_ERRNOS:
                raise
            flush(sys.stdout)
            raise click.ClickException(
                f"write failed because there is not enough disk space: {error.strerror}"
            ) from error
        except KeyboardInterrupt:
            sys.exit(130)
