"""The commands that show and place ranges: `argosy ranges`, `rules`, `split`, `merge` and `move`."""

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession, list_ranges
from argosy.cli.support.json_output import range_json, settings_json
from argosy.cli.support.options import COUNT_TYPE, ID_TYPE, StrictFloatRange, cluster_options
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.descriptor import format_replicas
from argosy.ranges.base.keys import USER_SPACE, format_range_key, is_valid_key
from argosy.ranges.placement.protocol.admin import (
    AdminSplit,
    GetClusterStatus,
    ListRanges,
    MoveLeader,
    MoveReplica,
    RangeStatus,
)
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings

RANGE_COLUMNS = ("range", "from", "to", "replicas on", "leader", "size", "load/s")
SPLIT_BYTES_MIN = 64 << 10  # of less, a cluster would make ranges without end


@click.command("ranges")
@cluster_options
def ranges_command(session: AdminSession) -> None:
    """Every range: its span, replicas, leader and size."""
    print_ranges(session)


def _validate_split_bytes(_: click.Context, __: click.Parameter, given: int | None) -> int | None:
    if given and given < SPLIT_BYTES_MIN:
        raise click.BadParameter(f"these are bytes: at least {SPLIT_BYTES_MIN}, or 0 for never")
    return given


@click.command("rules")
@click.option("--replicas", type=int, help="Of each range: 1, 3, 5 or 7.")
@click.option("--split-bytes", type=COUNT_TYPE, callback=_validate_split_bytes, help="Split larger ranges; 0: never.")
@click.option("--split-load", type=COUNT_TYPE, help="Split ranges with more requests a second; 0: never.")
@click.option("--merge-bytes", type=COUNT_TYPE, help="Merge cold neighbours that hold less; 0: never.")
@click.option("--dead-seconds", type=StrictFloatRange(1.0, 1e9), help="A silent node counts as dead after so long.")
@cluster_options
def rules_command(session: AdminSession, dead_seconds: float | None, **given: int | None) -> None:
    """Show the rules that the cluster places ranges by; each option changes one of them, for all."""
    changes = {name: value for name, value in given.items() if value is not None}
    if dead_seconds is not None:
        changes["dead_milliseconds"] = int(dead_seconds * 1000)
    show_or_set_rules(session, changes)


@click.command("split")
@click.argument("key")
@cluster_options
def split_command(session: AdminSession, key: str) -> None:
    """Split the range that holds KEY, at KEY (UTF-8 text, or 0x… for bytes).

    Small neighbours merge again after ten idle minutes. The first range is seldom so idle: the cluster writes to it.
    """
    split_range(session, key)


@click.command("merge")
@click.argument("key")
@cluster_options
def merge_command(session: AdminSession, key: str) -> None:
    """Merge the range that begins at KEY (UTF-8 text, or 0x… for bytes) into its left neighbour, or say why not.

    All nodes that hold a replica of either must be up.
    """
    merge_range(session, key)


@click.command("move")
@click.argument("range_", metavar="RANGE", type=ID_TYPE)
@click.argument("node", type=ID_TYPE)
@click.option("--from", "source", type=ID_TYPE, help="The node whose replica is to go.")
@cluster_options
def move_command(session: AdminSession, range_: int, node: int, source: int | None) -> None:
    """Move RANGE (its number in `argosy ranges`) to NODE.

    If NODE holds a replica already, it becomes the leader; else a replica moves there, --from a node or from the
    range's leader.
    """
    move_range(session, range_, node, source)


def print_ranges(session: AdminSession) -> None:
    """Print every range."""
    if session.as_json:
        output.print_json([range_json(each) for each in list_ranges(session.request)])
        return
    rows = [range_cells(each) for each in list_ranges(session.request)]
    output.console().print(output.make_table("", RANGE_COLUMNS, rows))


def range_cells(status: RangeStatus) -> tuple[object, ...]:
    """A range as a row of a table."""
    descriptor = status.descriptor
    return (
        descriptor.group_id,
        format_range_key(descriptor.start),
        format_range_key(descriptor.end),
        format_replicas(descriptor),
        status.leader or "-",
        output.format_size(status.size),
        status.load,
    )


def show_or_set_rules(session: AdminSession, changes: dict[str, int]) -> None:
    """Print the rules that the cluster follows; with changes, order them first."""
    settings: ClusterSettings = session.request(GetClusterStatus()).settings
    if changes:
        try:
            settings = settings.replace(**changes)
            settings.check()
        except ValueError as error:
            raise click.ClickException(str(error)) from error
        session.request(SetSettings(settings))
    if session.as_json:
        output.print_json(settings_json(settings))
        return
    never = "never"
    rows = (
        ("replicas", settings.replicas, "of each range, as far as there are nodes"),
        (
            "split bytes",
            output.format_size(settings.split_bytes) if settings.split_bytes else never,
            "a larger range is split",
        ),
        (
            "split load",
            f"{settings.split_load} requests/s" if settings.split_load else never,
            "a busier range is split",
        ),
        (
            "merge bytes",
            output.format_size(settings.merge_bytes) if settings.merge_bytes else never,
            "smaller neighbours join",
        ),
        ("dead after", output.format_duration(settings.dead_milliseconds), "a silent node's replicas move elsewhere"),
    )
    output.console().print(output.make_table("", ("rule", "value", "what it does"), rows))


def split_range(session: AdminSession, key: str) -> None:
    """Split the range that holds a key at it."""
    session.request(AdminSplit(_parse_range_key(key)))
    session.print_done(f"split at {escape_control_chars(key)}")


def merge_range(session: AdminSession, key: str) -> None:
    """Merge the range that begins at a key into its left neighbour."""
    range_key = _parse_range_key(key)

    def begins() -> bool:
        return any(each.descriptor.start == range_key for each in session.request(ListRanges(range_key, 1)).ranges)

    if not begins():
        raise click.ClickException(f"no range begins at {escape_control_chars(key)}: `argosy ranges` lists them")
    try:
        session.request(AdminMerge(range_key))
    except click.ClickException:
        if begins():  # else it was done by an order whose answer came too late
            raise
    session.print_done(f"merged at {escape_control_chars(key)}")


def _parse_range_key(key: str) -> bytes:
    try:
        range_key = USER_SPACE + output.parse_key(key)
    except ValueError as error:
        form = "hexadecimal after 0x" if key.startswith("0x") else "UTF-8: give its bytes, after 0x"
        raise click.BadParameter(f"{key} is not {form}", param_hint="KEY") from error
    if not is_valid_key(range_key):
        raise click.BadParameter(f"it is longer than the {KEY_BYTES_MAX} bytes that a key may have", param_hint="KEY")
    return range_key


def move_range(session: AdminSession, group_id: int, node: int, source: int | None) -> None:
    """Move a range's leader or one replica to a node."""
    status = next((each for each in list_ranges(session.request) if each.descriptor.group_id == group_id), None)
    if status is None:
        raise click.ClickException(f"there is no range {group_id}: `argosy ranges` lists them")
    holders = {each.node for each in status.descriptor.replicas}
    if node in holders:
        if source is not None:
            raise click.ClickException(
                f"node {node} holds range {group_id} already: without --from it becomes its leader"
            )
        session.request(MoveLeader(group_id, node))
        session.print_done(f"range {group_id} is led from node {node}")
        return
    source_node = source or status.leader or min(holders)
    session.request(MoveReplica(group_id, source_node, node))
    session.print_done(f"range {group_id}: its replica on node {source_node} moves to node {node}")
