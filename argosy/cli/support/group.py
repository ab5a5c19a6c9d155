"""The top-level click group, which imports commands on demand and reports expected errors."""

import sys
from collections import UserDict
from collections.abc import Mapping
from importlib import import_module
from typing import Any

import click

from argosy import Unavailable
from argosy.cli.support.streams import flush, flushed_on_exit
from argosy.node.base.errors import NodeError


class _LazyCommands(UserDict[str, Any]):
    """Commands by name. It stores module names, and looking up NAME imports `NAME_command` from its module."""

    def __getitem__(self, name: str) -> click.Command:
        command: click.Command = getattr(import_module(self.data[name]), f"{name}_command")
        return command


class CliGroup(click.Group):
    """Tells expected failures in one line; a bug keeps its traceback."""

    def __init__(self, *arguments: Any, summaries: Mapping[str, Mapping[str, str]], **named: Any) -> None:
        """`summaries` maps the name of a module to its commands, and each command to its line in `--help`."""
        modules = {name: module for module, commands in summaries.items() for name in commands}
        super().__init__(*arguments, commands=_LazyCommands(modules), **named)
        self._summaries = {name: text for commands in summaries.values() for name, text in commands.items()}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands in `--help` without importing them."""
        with formatter.section("Commands"):
            formatter.write_dl(sorted(self._summaries.items()))

    def main(self, *arguments: Any, **named: Any) -> Any:
        """Run the command line. No command prints an error because the reader of its output has gone."""
        with flushed_on_exit():
            return super().main(*arguments, **named)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command; an error that a person can act on becomes one line and exit code 1."""
        try:
            return super().invoke(ctx)
        except (NodeError, Unavailable) as error:
            raise click.ClickException(str(error)) from error
        except OSError as error:
            from argosy.node.storage.disk.space import DISK_FULL_ERRNOS

            if error.errno not in DISK_FULL_ERRNOS:
                raise
            flush(sys.stdout)
            raise click.ClickException(f"there is no room for what is to be written: {error.strerror}") from error
        except KeyboardInterrupt:
            sys.exit(130)
