"""The commands that show and place ranges: `argosy ranges`, `rules`, `split`, `merge` and `move`."""

from collections.abc import Iterator
from contextlib import suppress

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession, list_ranges
from argosy.cli.support.history import print_history
from argosy.cli.support.hot_spots import describe_hot_spots, hot_spots_json
from argosy.cli.support.json_output import range_json, settings_json
from argosy.cli.support.options import (
    COUNT_TYPE,
    ID_TYPE,
    POSTGRES_DEFAULTS_HELP,
    ByteSize,
    TimeSpan,
    cluster_options,
)
from argosy.cli.support.selection import Selection, notation_for, selection_options
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.terminal import escape_control_chars, format_size
from argosy.ranges.base.descriptor import format_replicas
from argosy.ranges.base.locality import Locality, locality_of, parse_locality
from argosy.ranges.placement.protocol.admin import (
    AdminSplit,
    ClusterStatusResponse,
    GetClusterStatus,
    ListNodes,
    ListRanges,
    MoveLeader,
    MoveReplica,
    RangeStatus,
)
from argosy.ranges.placement.protocol.conditions import SetSnapshotRate
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetLeaderPreferences, SetPdVoters, SetSettings
from argosy.runtime.monitoring.summaries import RangeFigures, fetch_figures
from argosy.txn.client.reads.past import times_of
from argosy.txn.placement.messages import KeepSplit
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.key_notation import KeyNotation, space_of
lazy from argosy.runtime.postgres_defaults import has_postgres_defaults, set_postgres_defaults

RANGE_COLUMNS = ("range", "start", "end", "replicas on", "leader", "size", "requests/s")
GARBAGE_COLUMNS = ("range", "start", "live", "dead", "oldest garbage", "oldest intent", "newest write")
SPLIT_BYTES_MIN = 64 << 10  # With a smaller threshold, ranges would split endlessly.

SETTING_READ_SECONDS = 2.0
_PD_VOTERS = {"auto": 0, "1": 1, "3": 3, "5": 5, "7": 7}
_SWITCH_TEXTS = {True: "on", False: "off", None: "unknown"}


@click.command("ranges")
@click.option(
    "--garbage",
    is_flag=True,
    help="Show live and dead bytes, and the ages of the oldest garbage, the oldest intent and the newest write.",
)
@click.option(
    "--history",
    is_flag=True,
    help="Show the recent splits, merges and moves with their reasons, and what the scheduler wants but cannot do.",
)
@selection_options()
@cluster_options
def ranges_command(session: AdminSession, garbage: bool, history: bool, selection: Selection) -> None:
    """List the ranges with their key span, replicas, leader, size and load."""
    if garbage and history:
        raise click.UsageError("pass only one of --garbage and --history")
    if history and selection != Selection():
        raise click.UsageError("--history covers all ranges; omit the options that select data")
    if history:
        print_history(session)
    else:
        print_ranges(session, selection, garbage)


def _validate_split_bytes(_: click.Context, __: click.Parameter, size: int | None) -> int | None:
    if size and size < SPLIT_BYTES_MIN:
        raise click.BadParameter(f"{size} bytes is too small; use at least {SPLIT_BYTES_MIN}, or 0 to disable")
    return size


def _parse_preferences(_: click.Context, __: click.Parameter, texts: tuple[str, ...]) -> tuple[Locality, ...] | None:
    """Return the leader preferences, or None if they are to stay as they are."""
    try:
        preferences = () if texts == ("anywhere",) else tuple(map(parse_locality, texts))
        SetLeaderPreferences(preferences).check()
    except ValueError as error:
        raise click.BadParameter(str(error)) from error
    return preferences if texts else None


@click.command("rules")
@click.option("--replicas", type=int, help="Keep this many replicas of each range: 1, 3, 5 or 7.")
@click.option(
    "--placement-voters",
    type=click.Choice(tuple(_PD_VOTERS)),
    help="Give the placement driver this many voters, but no fewer than a range has. With `auto`, it has five from "
    "five machines on, and seven from nine.",
)
@click.option(
    "--split-bytes",
    type=ByteSize(),
    callback=_validate_split_bytes,
    help="Split ranges that are larger than this, such as 64M; 0 disables it.",
)
@click.option(
    "--split-load", type=COUNT_TYPE, help="Split ranges with more requests per second than this; 0 disables it."
)
@click.option(
    "--balance-load/--no-balance-load",
    default=None,
    help="Split and move busy ranges to relieve overloaded nodes, or balance only by count.",
)
@click.option(
    "--merge-bytes",
    type=ByteSize(),
    help="Merge idle adjacent ranges that together are smaller than this, such as 16M; 0 disables it.",
)
@click.option(
    "--dead-seconds",
    type=TimeSpan(1.0, 1e9),
    help="Treat a node as dead after it has been silent for this long.",
)
@click.option(
    "--prefer-leaders",
    metavar="LOCALITY",
    multiple=True,
    callback=_parse_preferences,
    help="Keep leaders and the timestamp oracle on nodes with these labels, such as region=east or region=east,zone=a. "
    "Repeat it to add fallbacks. The value `anywhere` removes all preferences.",
)
@click.option(
    "--snapshot-rate",
    type=ByteSize(),
    help="Let each node send at most this much of snapshots in a second, such as 8M. With 0, they are paced only by "
    "the delay that they cause.",
)
@click.option("--postgres-defaults/--no-postgres-defaults", default=None, help=POSTGRES_DEFAULTS_HELP)
@cluster_options
def rules_command(
    session: AdminSession,
    dead_seconds: float | None,
    postgres_defaults: bool | None,
    prefer_leaders: tuple[Locality, ...] | None,
    placement_voters: str | None,
    snapshot_rate: int | None,
    **options: int | None,
) -> None:
    """Show the cluster-wide settings. Each option changes one of them."""
    changes = {name: value for name, value in options.items() if value is not None}
    if dead_seconds is not None:
        changes["dead_milliseconds"] = int(dead_seconds * 1000)
    pd_voters = None if placement_voters is None else _PD_VOTERS[placement_voters]
    show_or_set_rules(session, changes, postgres_defaults, prefer_leaders, pd_voters, snapshot_rate)


@click.command("split")
@click.argument("keys", metavar="[KEY]...", nargs=-1)
@selection_options()
@cluster_options
def split_command(session: AdminSession, keys: tuple[str, ...], selection: Selection) -> None:
    """Make a range start at each KEY.

    KEY is UTF-8 text, hexadecimal after 0x, or a key as `argosy ranges` prints it. With an option, it is a key within
    the selected data, and defaults to the start of that data.

    A split of a table, a mapping or etcd keys lasts until its load comes. At a plain key of the Python API, small
    ranges merge again after ten idle minutes.

    \b
      argosy split --table orders 1000 2000 3000
      argosy split --index by_city "'Oslo', 7"
      argosy split etcd:/m
    """
    range_keys = selection.keys(session, keys)
    names = list(map(notation_for(session, range_keys).format, range_keys))
    session.request_all(split_requests(range_keys, names))
    if session.as_json:
        output.print_json({"done": escape_control_chars(f"split at {' '.join(keys or names)}"), "key_names": names})
    else:
        click.echo("\n".join(f"split at {each}" for each in names))


@click.command("merge")
@click.argument("key")
@cluster_options
def merge_command(session: AdminSession, key: str) -> None:
    """Merge the range that starts at KEY into its left neighbor.

    KEY is UTF-8 text, hexadecimal after 0x, or a key as `argosy ranges` prints it. All replicas of both ranges must be
    up.
    """
    merge_range(session, key)


@click.command("move")
@click.argument("range_", metavar="RANGE", type=COUNT_TYPE)
@click.argument("node", type=ID_TYPE)
@click.option("--from", "source", type=ID_TYPE, help="Move the replica that is on this node.")
@cluster_options
def move_command(session: AdminSession, range_: int, node: int, source: int | None) -> None:
    """Move the leader or a replica of RANGE to NODE.

    RANGE is an id from `argosy ranges`. If NODE already has a replica, it becomes the leader. Otherwise the leader's
    replica, or the replica on the node given by --from, moves to NODE. RANGE 0 is the placement driver, whose leader
    can move to another of its members.
    """
    move_range(session, range_, node, source)


def print_ranges(session: AdminSession, selection: Selection, with_garbage: bool) -> None:
    """Print the ranges that hold the selected data."""
    spans = selection.spans(session)
    listed = list_ranges(session.request, spans[0][0], spans[-1][1]) if spans else []
    ranges = [
        each
        for each in listed
        if any(start < each.descriptor.end and each.descriptor.start < end for start, end in spans)
    ]
    notation = notation_for(session, [key for each in ranges for key in (each.descriptor.start, each.descriptor.end)])
    hot_spots = [each.hot_spot for each in ranges if each.hot_spot is not None]
    if session.as_json or with_garbage:
        all_figures = _figures(session, ranges)
        rows = zip(ranges, all_figures, strict=True)
        if session.as_json:
            reports = hot_spots_json(session, hot_spots)
            output.print_json([range_json(status, reports, notation) | figures._asdict() for status, figures in rows])
        else:
            ages = _ages(session, all_figures)
            output.console().print(
                output.make_table("", GARBAGE_COLUMNS, [_garbage_cells(*each, notation, ages) for each in rows])
            )
            if RangeFigures() in all_figures:
                click.echo("A range has no figures while its leader does not answer, or until an upgrade is finalized.")
        return
    if any(each.rule or not each.is_rule_met for each in ranges):
        table = output.make_table(
            "", (*RANGE_COLUMNS, "rule"), [(*range_cells(each, notation), _rule(each)) for each in ranges]
        )
    else:
        table = output.make_table("", RANGE_COLUMNS, [range_cells(each, notation) for each in ranges])
    output.console().print(table)
    for line in describe_hot_spots(session, hot_spots):
        click.echo(line)


def _rule(status: RangeStatus) -> str:
    return f"{status.rule or 'default'}: {'met' if status.is_rule_met else 'NOT MET'}"


def _figures(session: AdminSession, ranges: list[RangeStatus]) -> list[RangeFigures]:
    with session.connect() as (connection, driver):
        return driver.run(fetch_figures(connection.client.router, ranges))


def _timestamps(figures: RangeFigures) -> tuple[int | None, ...]:
    return figures.oldest_garbage, figures.oldest_intent, figures.newest_write


def _ages(session: AdminSession, all_figures: list[RangeFigures]) -> dict[int, str]:
    """Return the approximate age of each timestamp in the figures, as text."""
    timestamps = {each for figures in all_figures for each in _timestamps(figures) if each}
    with session.connect() as (connection, driver):
        times = driver.run(times_of(connection.core, timestamps))
        now = connection.core.context.wall_clock()
    return {
        each: "before the kept history"
        if time is None
        else f"{output.format_duration(max(0, int(1000 * (now - time.timestamp()))))} ago"
        for each, time in times.items()
    }


def _garbage_cells(
    status: RangeStatus, figures: RangeFigures, notation: KeyNotation, ages: dict[int, str]
) -> tuple[object, ...]:
    sizes = ["-" if each is None else format_size(each) for each in (figures.live_bytes, figures.dead_bytes)]
    times = [ages[each] if each else "-" for each in _timestamps(figures)]
    return status.descriptor.group_id, notation.format(status.descriptor.start), *sizes, *times


def range_cells(status: RangeStatus, notation: KeyNotation | None = None) -> tuple[object, ...]:
    """Return the table row for a range, in the order of `RANGE_COLUMNS`."""
    notation = notation or KeyNotation()
    descriptor = status.descriptor
    return (
        descriptor.group_id,
        notation.format(descriptor.start),
        notation.format(descriptor.end),
        format_replicas(descriptor),
        status.leader or "-",
        format_size(status.size),
        status.load,
    )


def show_or_set_rules(
    session: AdminSession,
    changes: dict[str, int],
    postgres_defaults: bool | None = None,
    preferences: tuple[Locality, ...] | None = None,
    pd_voters: int | None = None,
    snapshot_rate: int | None = None,
) -> None:
    """Apply `changes`, if there are any, and print the cluster settings."""
    status: ClusterStatusResponse = session.request(GetClusterStatus())
    settings = status.settings.replace(**changes)
    try:
        settings.check()
        SetSnapshotRate(snapshot_rate or 0).check()
    except ValueError as error:
        raise click.ClickException(str(error)) from error
    if snapshot_rate is None:
        snapshot_rate = status.snapshot_rate
    else:
        session.request(SetSnapshotRate(snapshot_rate))
    if preferences is None:
        preferences = status.leader_preferences
    else:
        _set_leader_preferences(session, preferences)
    if pd_voters is None:
        pd_voters = status.fixed_pd_voters
    else:
        session.request(SetPdVoters(pd_voters))
    if changes:
        session.request(SetSettings(settings))
    has_defaults = _postgres_defaults(session, postgres_defaults)
    if session.as_json:
        output.print_json(
            settings_json(settings, preferences, pd_voters, snapshot_rate) | {"postgres_defaults": has_defaults}
        )
    else:
        _print_rules(settings, preferences, pd_voters, snapshot_rate, has_defaults)


def _print_rules(
    settings: ClusterSettings, preferences: tuple[Locality, ...], pd_voters: int, rate: int, has_defaults: bool | None
) -> None:
    split_bytes = format_size(settings.split_bytes) if settings.split_bytes else "off"
    split_load = f"{settings.split_load} requests/s" if settings.split_load else "off"
    merge_bytes = format_size(settings.merge_bytes) if settings.merge_bytes else "off"
    dead_after = output.format_duration(settings.dead_milliseconds)
    rows = (
        ("replicas", settings.replicas, "replicas per range, if there are enough nodes"),
        ("placement voters", pd_voters or "auto", "the placement driver's size, if the nodes allow it"),
        ("split bytes", split_bytes, "larger ranges split"),
        ("split load", split_load, "busier ranges split"),
        ("balance load", "on" if settings.balance_load else "off", "ranges split and move to relieve overloaded nodes"),
        ("merge bytes", merge_bytes, "idle adjacent ranges that together are smaller merge"),
        ("dead after", dead_after, "a silent node's replicas are rebuilt on other nodes"),
        ("snapshot rate", f"{format_size(rate)}/s" if rate else "auto", "the most that a node sends to new replicas"),
        ("prefer leaders", "\n".join(map(str, preferences)) or "anywhere", "where leaders and the oracle are kept"),
        (
            "postgres defaults",
            _SWITCH_TEXTS[has_defaults],
            "PostgreSQL connections wait for locks, under READ COMMITTED",
        ),
    )
    output.console().print(output.make_table("", ("setting", "value", "meaning"), rows))


def _set_leader_preferences(session: AdminSession, preferences: tuple[Locality, ...]) -> None:
    """Store the preferences. One that no node meets is refused, because it is probably misspelled."""
    localities = [locality_of(each.labels) for each in session.request(ListNodes()).nodes if each.state != "removed"]
    for each in preferences:
        if not any(map(each.contains, localities)):
            raise click.ClickException(f"no node has the labels {each}; run `argosy nodes` to list the labels")
    session.request(SetLeaderPreferences(preferences))


def _postgres_defaults(session: AdminSession, change: bool | None) -> bool | None:
    """Apply a change of the setting, and return its value. Returns None if its range is unavailable."""
    with session.connect() as (connection, driver):
        if change is not None:
            driver.run(set_postgres_defaults(connection.core, change))
            return change
        connection.core.timeout = SETTING_READ_SECONDS
        with suppress(Unavailable):
            return driver.run(has_postgres_defaults(connection.core))
    return None


def split_requests(keys: list[bytes], names: list[str]) -> Iterator[AdminSplit | KeepSplit]:
    """Yield the requests for ascending keys. A range is kept as soon as the next split has given it its end.

    Any earlier, the transfer of its leadership would delay that split. Much later, balancing would move it first.
    """
    pending: list[KeepSplit] = []
    for key, name in zip(keys, names, strict=True):
        yield AdminSplit(key)
        yield from pending
        pending = [KeepSplit(key)] if space_of(name) else []
    yield from pending


def merge_range(session: AdminSession, key: str) -> None:
    """Merge the range that starts at `key` into its left neighbor."""
    (range_key,) = Selection().keys(session, [key])

    def is_boundary() -> bool:
        return any(each.descriptor.start == range_key for each in session.request(ListRanges(range_key, 1)).ranges)

    if not is_boundary():
        raise click.ClickException(f"no range starts at {escape_control_chars(key)}; run `argosy ranges` to list them")
    try:
        session.request(AdminMerge(range_key))
    except click.ClickException:
        # If the boundary is gone, an earlier attempt did the merge and its response came too late.
        if is_boundary():
            raise
    session.print_done(f"merged at {escape_control_chars(key)}")


def move_range(session: AdminSession, group_id: int, node: int, source: int | None) -> None:
    """Move a range's leader or one replica to a node."""
    if group_id == PD_GROUP_ID:
        if source is not None:
            raise click.UsageError("only the leader of the placement driver can be moved; omit --from")
        session.request(MoveLeader(group_id, node))
        session.print_done(f"node {node} is now the leader of the placement driver")
        return
    status = next((each for each in list_ranges(session.request) if each.descriptor.group_id == group_id), None)
    if status is None:
        raise click.ClickException(f"range {group_id} does not exist; run `argosy ranges` to list the ranges")
    holders = {each.node for each in status.descriptor.replicas}
    if node in holders:
        if source is not None:
            raise click.ClickException(
                f"node {node} already has a replica of range {group_id}; omit --from to make it the leader"
            )
        session.request(MoveLeader(group_id, node))
        session.print_done(f"node {node} is now the leader of range {group_id}")
        return
    source_node = source or status.leader or min(holders)
    session.request(MoveReplica(group_id, source_node, node))
    session.print_done(f"moving the replica of range {group_id} from node {source_node} to node {node}")
