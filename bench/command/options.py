"""Options and option checks that several benchmark commands share."""

from collections.abc import Callable, Sequence

import click
from click.core import ParameterSource

from argosy.cli.support.options import StrictFloatRange, TimeSpan

NODES_MAX = 9


def json_option[Command: Callable[..., object]](command: Command) -> Command:
    """Add the --json option to a command."""
    text = "Print JSON lines: the versions, machine and parameters, then the results with every run."
    return click.option("--json", "as_json", is_flag=True, help=text)(command)


def seed_option[Command: Callable[..., object]](command: Command) -> Command:
    """Add the --seed option to a command."""
    return click.option("--seed", default=1, help="Seed the random choices of the clients.")(command)


def operation_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add --read and --write, which set `operation` to "get" or "put"."""
    read = click.option("--read", "operation", flag_value="get", help="Measure linearizable gets.")
    write = click.option("--write", "operation", flag_value="put", default="put", help="Measure puts of 100 bytes.")
    return read(write(command))


nodes_option = click.option("--nodes", default=3, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
runs_option = click.option("--runs", default=3, type=click.IntRange(1), help="Report the median of this many runs.")
peer_option = click.option("--peer", type=click.Choice(["etcd"]), help="Alternate with etcd and print the ratios.")
best_option = click.option(
    "--best", is_flag=True, help="Also find each system's best concurrency, and measure it there."
)
share_option = click.option(
    "--share",
    type=StrictFloatRange(0.02, 1),
    help="Give each node this share of a core.  [default: 60% of the cores, divided by 9; at most 0.5]",
)
SECONDS_TYPE = TimeSpan(0.01)  # The duration of one run.


def parse_cluster_sizes(
    command: click.Context, option: click.Parameter, text: str, least: int = 1, most: int = NODES_MAX
) -> tuple[int, ...]:
    """Parse a comma-separated list of node counts."""
    node_counts = tuple(int(part) if part.isdecimal() else 0 for part in text.split(","))
    if not all(least <= size <= most for size in node_counts):
        raise click.BadParameter(f"expected comma-separated numbers from {least} to {most}, got {text!r}")
    return node_counts


def reject_ignored_options(names: Sequence[str], condition: str) -> None:
    """Raise UsageError if the command line sets one of the options in `names`, which would have no effect.

    `condition` gives the reason, such as "with --ycsb".
    """
    command = click.get_current_context()
    for option in command.command.params:
        if option.name in names and command.get_parameter_source(option.name) is ParameterSource.COMMANDLINE:
            raise click.UsageError(f"{' or '.join(option.opts)} cannot be used {condition}")
