"""What several commands of the bench take: kinds of options, and the refusal of what would be ignored.

Owns no command. Read next: bench/cli.py.
"""

from collections.abc import Callable, Sequence
from typing import Any, TypeVar

import click
from click.core import ParameterSource

from argosy.cli.support.options import StrictFloatRange

NODES_MAX = 9
Command = TypeVar("Command", bound=Callable[..., Any])


def json_option(command: Command) -> Command:
    """Of every command that measures."""
    text = "Print JSON lines: first versions, machine, parameters and seed, then the results with every single run."
    return click.option("--json", "as_json", is_flag=True, help=text)(command)


def seed_option(command: Command) -> Command:
    """Of every command whose load is chosen by chance."""
    return click.option("--seed", default=1, help="Of what the clients choose.")(command)


SECONDS_TYPE = StrictFloatRange(0.01)  # of a run


def parse_cluster_sizes(command: click.Context, option: click.Parameter, text: str) -> tuple[int, ...]:
    """Numbers between commas."""
    node_counts = tuple(int(part) if part.isdecimal() else 0 for part in text.split(","))
    if not all(1 <= size <= NODES_MAX for size in node_counts):
        raise click.BadParameter(f"{text!r} is not numbers from 1 to {NODES_MAX}, separated by commas")
    return node_counts


def reject_ignored_options(names: Sequence[str], condition: str) -> None:
    """Raises UsageError if one of these options was given, which would be ignored with --ycsb, or without."""
    command = click.get_current_context()
    for option in command.command.params:
        if option.name in names and command.get_parameter_source(option.name) is ParameterSource.COMMANDLINE:
            raise click.UsageError(f"{' and '.join(option.opts)} says nothing {condition} --ycsb")
