"""The command line: `argosy start`, and orders and questions to a running cluster.

Owns the options, what a person sees, and exit codes: 0 done, 1 failed (one line says why), 2 wrong usage,
3 shown and not done, since nobody said yes.
Does not own what is done: argosy/cli/start.py runs a node, argosy/cli/admin.py and argosy/cli/decommissioning.py speak to one.
Imports are late, so that `--help` is quick. Read next: argosy/cli/admin.py.
"""

import os
import sys
from collections.abc import Callable
from functools import wraps
from io import TextIOWrapper
from math import isnan
from typing import TYPE_CHECKING, Any, TypeVar

import click

from argosy import Unavailable
from argosy.cli.cert import cert
from argosy.cli.support.streams import flush, flushed_on_exit
from argosy.node.base.errors import NodeError

if TYPE_CHECKING:
    from argosy.cli.admin import AdminSession

DEFAULT_ADDRESS = "127.0.0.1:4480"
Command = TypeVar("Command", bound=Callable[..., Any])
COUNT_TYPE = click.IntRange(0, 1 << 50)
ID_TYPE = click.IntRange(1, 1 << 50)  # of a node or a range: no message holds much larger ones
SPLIT_BYTES_MIN = 64 << 10  # of less, a cluster would make ranges without end


class CliGroup(click.Group):
    """Tells expected failures in one line; a bug keeps its traceback."""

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


@click.group(cls=CliGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="argosy")
def main() -> None:
    """Argosy, a distributed, transactional, ordered key-value database.

    \b
    One node:      argosy start --data ./one
    Two more:      argosy start --data ./two --listen 127.0.0.1:4481 --join 127.0.0.1:4480
                   argosy start --data ./three --listen 127.0.0.1:4482 --join 127.0.0.1:4480
    How is it?     argosy status
    """
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:  # it was closed before the program began
            setattr(sys, name, open(os.devnull, mode, encoding="utf-8"))  # noqa: SIM115  (for as long as that runs)
    if isinstance(sys.stdout, TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # what its encoding lacks is no reason to fail


class StrictFloatRange(click.FloatRange):
    """A number in a range; nan is none, though it lies in every range."""

    def convert(self, value: Any, parameter: click.Parameter | None, context: click.Context | None) -> Any:
        """Fails where it is none."""
        number = super().convert(value, parameter, context)
        return self.fail("nan is not a number", parameter, context) if isnan(number) else number


def cluster_options(command: Callable[..., None]) -> Callable[..., None]:
    """The options of every command that speaks to a running cluster; it gets them as a `Session`."""

    @wraps(command)
    def asked(address: str, tls_dir: str | None, as_json: bool, **given: Any) -> None:
        from argosy.cli.admin import AdminSession

        command(AdminSession(address, tls_dir, as_json), **given)

    for option in (
        click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table."),
        click.option("--tls-dir", type=click.Path(exists=True, file_okay=False), help="CA, certificate and key."),
        click.option(
            "--at", "address", default=DEFAULT_ADDRESS, show_default=True, envvar="ARGOSY_ADDRESS", show_envvar=True,
            help="Any nodes of the cluster: HOST:PORT, separated by commas.",
        ),
    ):  # fmt: skip
        asked = option(asked)
    return asked


def decommission_options(command: Command) -> Command:
    """The options of the orders by which a node goes, for a while or for ever."""
    for option in (
        click.option("--no-wait", is_flag=True, help="Give the order, and do not wait for its end."),
        click.option("--yes", is_flag=True, help="Go on without asking; needed where there is no terminal."),
        click.option(
            "--plan", is_flag=True, help="Show what it would do, and do nothing. Exit code 1 if it cannot be."
        ),
        click.argument("node", type=ID_TYPE),
    ):
        command = option(command)
    return command


@main.command()
@click.option("--data", required=True, type=click.Path(file_okay=False), help="The node's directory; made if absent.")
@click.option("--listen", default=DEFAULT_ADDRESS, show_default=True, help="HOST:PORT to listen on.")
@click.option("--advertise", help="HOST:PORT that others reach this node by, if it is not --listen.")
@click.option("--join", help="HOST:PORT of any node of the cluster to join; later, of one to find it by.")
@click.option("--label", "labels", multiple=True, help="NAME=VALUE, such as host=a; replicas of a range never share.")
@click.option("--tls-dir", type=click.Path(exists=True, file_okay=False), help="CA, certificate and key of this node.")
@click.option("--insecure", is_flag=True, help="Listen beyond loopback without TLS. Anybody can read and write.")
@click.option(
    "--retention-seconds",
    default=3_600.0,
    show_default=True,
    type=StrictFloatRange(min=1.0),
    help="For so long old versions are kept for transactions and scans; the same for all nodes.",
)
@click.option("--log-json", is_flag=True, help="Log lines as JSON.")
def start(**options: Any) -> None:
    """Run one node until SIGINT or SIGTERM.

    On an empty directory without --join this makes a new cluster of one node. With --join it waits until that cluster
    answers, and logs why it waits. The first signal lets others lead what this node leads, and ends it then; a second
    one ends it at once.
    """
    from argosy.cli.start import run

    run(**options)


@main.command(short_help="Is all well? Exit code 1 if not.")
@cluster_options
def status(session: "AdminSession") -> None:
    """Is all well, and how many more nodes may die? Exit code 1 if not."""
    from argosy.cli import admin

    healthy = admin.print_status(session)
    sys.exit(0 if healthy else 1)


@main.command(short_help="Look for corrupt data. Exit code 1 if there is any.")
@click.option("--data", type=click.Path(exists=True, file_okay=False), help="Check this stopped node, not a cluster.")
@click.option("--salvage-to", type=click.Path(), help="With --data: copy all readable rows to this new directory.")
@cluster_options
def check(session: "AdminSession", data: str | None, salvage_to: str | None) -> None:
    """Verify all stored data, and name the ranges that are damaged.

    In a running cluster, every replica verifies its rows, and the replicas of each range are compared. With --data, the
    files of a stopped node are verified. The exit code is 1 if something is damaged or could not be checked.
    """
    from pathlib import Path

    from argosy.cli.check import check_cluster, check_directory

    if data is not None:
        report = check_directory(Path(data), None if salvage_to is None else Path(salvage_to))
    elif salvage_to is not None:
        raise click.UsageError("--salvage-to needs --data")
    else:
        report = check_cluster(session)
    report.print(session.as_json)
    sys.exit(0 if report.ok else 1)


@main.command()
@cluster_options
def nodes(session: "AdminSession") -> None:
    """Every node and how it is. It holds replicas of ranges, and may hold one of group 0, which knows all others."""
    from argosy.cli import admin

    admin.print_nodes(session)


@main.command()
@cluster_options
def ranges(session: "AdminSession") -> None:
    """Every range: its span, replicas, leader and size."""
    from argosy.cli import admin

    admin.print_ranges(session)


def _validate_split_bytes(_: click.Context, __: click.Parameter, given: int | None) -> int | None:
    if given and given < SPLIT_BYTES_MIN:
        raise click.BadParameter(f"these are bytes: at least {SPLIT_BYTES_MIN}, or 0 for never")
    return given


@main.command(short_help="Show the rules of placement, and change some.")
@click.option("--replicas", type=int, help="Of each range: 1, 3, 5 or 7.")
@click.option("--split-bytes", type=COUNT_TYPE, callback=_validate_split_bytes, help="Split larger ranges; 0: never.")
@click.option("--split-load", type=COUNT_TYPE, help="Split ranges with more requests a second; 0: never.")
@click.option("--merge-bytes", type=COUNT_TYPE, help="Merge cold neighbours that hold less; 0: never.")
@click.option("--dead-seconds", type=StrictFloatRange(1.0, 1e9), help="A silent node counts as dead after so long.")
@cluster_options
def rules(session: "AdminSession", dead_seconds: float | None, **given: int | None) -> None:
    """Show the rules that the cluster places ranges by; each option changes one of them, for all."""
    from argosy.cli import admin

    changes = {name: value for name, value in given.items() if value is not None}
    if dead_seconds is not None:
        changes["dead_milliseconds"] = int(dead_seconds * 1000)
    admin.show_or_set_rules(session, changes)


@main.command(short_help="Split the range that holds KEY, at KEY.")
@click.argument("key")
@cluster_options
def split(session: "AdminSession", key: str) -> None:
    """Split the range that holds KEY, at KEY (UTF-8 text, or 0x… for bytes).

    Small neighbours merge again after ten idle minutes. The first range is seldom so idle: the cluster writes to it.
    """
    from argosy.cli import admin

    admin.split_range(session, key)


@main.command(short_help="Merge the range that begins at KEY into its left neighbour.")
@click.argument("key")
@cluster_options
def merge(session: "AdminSession", key: str) -> None:
    """Merge the range that begins at KEY (UTF-8 text, or 0x… for bytes) into its left neighbour, or say why not.

    All nodes that hold a replica of either must be up.
    """
    from argosy.cli import admin

    admin.merge_range(session, key)


@main.command()
@click.argument("range_", metavar="RANGE", type=ID_TYPE)
@click.argument("node", type=ID_TYPE)
@click.option("--from", "source", type=ID_TYPE, help="The node whose replica is to go.")
@cluster_options
def move(session: "AdminSession", range_: int, node: int, source: int | None) -> None:
    """Move RANGE (its number in `argosy ranges`) to NODE.

    If NODE holds a replica already, it becomes the leader; else a replica moves there, --from a node or from the
    range's leader.
    """
    from argosy.cli import admin

    admin.move_range(session, range_, node, source)


@main.group(short_help="Begin again after a majority is lost for ever.")
def recover() -> None:
    """Begin again after a majority of some range's nodes is lost for ever. This loses acknowledged writes.

    \b
    Stop all nodes that are left. Then:
      argosy recover collect --data DIR --output node3.json     on each machine but one
      argosy recover plan --data DIR --collected node3.json --lost 1,2 --output plan.json
      argosy recover apply --data DIR plan.json                 for each node that is left
    and start them as always. The lost nodes must never be started again.
    """


@recover.command()
@click.option(
    "--data", required=True, type=click.Path(exists=True, file_okay=False), help="A stopped node's directory."
)
@click.option("--output", required=True, type=click.Path(dir_okay=False), help="The file to write.")
def collect(data: str, output: str) -> None:
    """Write what a stopped node holds into a file, for `plan` on another machine. Changes nothing."""
    from argosy.cli.recover import write_collected

    write_collected(data, output)


@recover.command()
@click.option(
    "--data", multiple=True, type=click.Path(exists=True, file_okay=False), help="A stopped node's directory."
)
@click.option("--collected", multiple=True, type=click.Path(exists=True, dir_okay=False), help="What `collect` wrote.")
@click.option("--lost", required=True, help="NODE[,NODE…]: the nodes that never come back.")
@click.option("--output", required=True, type=click.Path(dir_okay=False), help="The plan's file.")
def plan(data: tuple[str, ...], collected: tuple[str, ...], lost: str, output: str) -> None:
    """Decide from which replica each range begins again, and show what that costs. Changes nothing."""
    from argosy.cli.recover import write_plan

    write_plan(data, collected, lost, output)


@recover.command()
@click.option(
    "--data", required=True, type=click.Path(exists=True, file_okay=False), help="A stopped node's directory."
)
@click.option("--yes-lose-writes", "sure", is_flag=True, help="Do not ask.")
@click.argument("plan_", metavar="PLAN", type=click.Path(exists=True, dir_okay=False))
def apply(data: str, sure: bool, plan_: str) -> None:
    """Carry the plan out in one directory; again, if it was cut short."""
    from argosy.cli.recover import apply_plan

    apply_plan(data, plan_, sure)


@main.command(short_help="Let NODE lead nothing, so that it can be stopped for a while.")
@decommission_options
@cluster_options
def drain(session: "AdminSession", **how: Any) -> None:
    """Let NODE lead nothing and take no new replica, so that it can be stopped for a while without a hitch.

    Its replicas stay. First it is shown what that does, and it is refused if some range would stop with the node.
    It ends by `argosy undrain`, or when the node has been started again. A node that is away for longer than the
    grace of dead nodes (five minutes) is replaced all the same.
    """
    _drain_or_decommission(session, "drain", **how)


@main.command(short_help="Move all that NODE holds to others, and remove it for ever.")
@decommission_options
@cluster_options
def decommission(session: "AdminSession", **how: Any) -> None:
    """Move all that NODE holds to other nodes, then remove it from the cluster for ever.

    First it is shown what moves, how many bytes, and how many nodes may die afterwards; it is refused if some range
    has nowhere to go. A dead NODE goes the same way. When the last replica has gone its process ends by itself.
    Until then `argosy recommission` takes it back; given again, this command shows how far it is.
    """
    _drain_or_decommission(session, "decommission", **how)


def _drain_or_decommission(
    session: "AdminSession", operation: str, node: int, plan: bool, yes: bool, no_wait: bool
) -> None:
    from argosy.cli.decommissioning import DecommissionOptions, drain_or_decommission

    sys.exit(drain_or_decommission(session, DecommissionOptions(node, operation, plan, yes, not no_wait)))


@main.command(short_help="End the drain of NODE.")
@click.argument("node", type=ID_TYPE)
@cluster_options
def undrain(session: "AdminSession", node: int) -> None:
    """End the drain of NODE: it may lead and take replicas again. Its next start does the same."""
    from argosy.cli.decommissioning import reactivate_node

    reactivate_node(session, node, "undrain")


@main.command(short_help="Keep NODE, which is being decommissioned.")
@click.argument("node", type=ID_TYPE)
@cluster_options
def recommission(session: "AdminSession", node: int) -> None:
    """Keep NODE, which is being decommissioned and still holds replicas; those that have gone do not come back."""
    from argosy.cli.decommissioning import reactivate_node

    reactivate_node(session, node, "recommission")


class OrderedOptionsCommand(click.Command):
    """A command that hears in which order its options were given, those of different names, too: as `order`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """As every command does, and the names of the options, each as often as it was given."""
        given = self.make_parser(ctx).parse_args(list(args))[2]
        rest = super().parse_args(ctx, args)
        ctx.params["order"] = [each.name for each in given]
        return rest


@main.command(cls=OrderedOptionsCommand, short_help="Carry out SQL statements.")
@click.option("--data", type=click.Path(file_okay=False), help="A stopped node's directory; made if absent.")
@click.option("--tls-dir", type=click.Path(exists=True, file_okay=False), help="CA, certificate and key.")
@click.option(
    "--connect", "address", default=DEFAULT_ADDRESS, show_default=True, envvar="ARGOSY_ADDRESS", show_envvar=True,
    help="Any nodes of the cluster: HOST:PORT, separated by commas.",
)  # fmt: skip
@click.option("-c", "--command", multiple=True, help="Statements, separated by semicolons. Again: more of them.")
@click.option("-f", "--file", multiple=True, type=click.File(encoding="utf-8"), help="A file of them; - is stdin.")
@click.option(
    "--mode",
    type=click.Choice(["table", "tabs", "csv", "json", "markdown", "line"]),
    help="The form of results: table on a terminal, else tabs.",
)
@click.option("--keep-going", is_flag=True, help="Go on after an error.")
def sql(**options: Any) -> None:
    """Carry out SQL statements: what you type, or those of -c and -f in their order, or of a pipe.

    \b
    argosy sql --data ./one
    argosy sql --data ./one -c "CREATE TABLE fruit (name TEXT PRIMARY KEY, price REAL)"
    argosy sql --data ./one -c "SELECT * FROM fruit" --mode csv

    Without --keep-going the first error of -c, -f or a pipe ends it. Exit status 0: all was carried out; 1: something
    was not, and standard error says what and where; 2: wrong usage; 130: Ctrl-C. A transaction that is open at the
    end is rolled back.
    """
    from argosy.cli.sql import run

    run(**options)


@main.command(add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def bench(arguments: tuple[str, ...]) -> None:
    """Measure Argosy on this machine; `argosy bench --help` says what there is."""
    from argosy.node.base.child_process import child_environment

    # The bench stands on this package, and so is started and not imported.
    os.execve(sys.executable, [sys.executable, "-m", "argosy.bench", *arguments], child_environment())


main.add_command(cert)
