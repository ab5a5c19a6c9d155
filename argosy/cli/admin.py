"""Questions and orders to a running cluster, and their answers as tables or JSON.

Owns the forms of the answers. Does not own the messages (ranges/placement/protocol/messages.py) nor the way to the
cluster (argosy/runtime/remote.py). Read next: argosy/cli/support/output.py.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import click

from argosy.cli.support import output
from argosy.cli.support.json_output import node_json, range_json, settings_json, status_json
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.terminal import escape_control_chars, format_groups
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.descriptor import format_replicas
from argosy.ranges.base.keys import MIN_KEY, USER_SPACE, format_range_key, is_valid_key
from argosy.ranges.placement.protocol.admin import (
    AdminSplit,
    ClusterStatusResponse,
    GetClusterStatus,
    ListNodes,
    ListRanges,
    MoveLeader,
    MoveReplica,
    NodeStatus,
    RangeStatus,
)
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.ranges.placement.scheduler.health import format_node_state
from argosy.runtime import remote
from argosy.txn.protocol.config import RETENTION_SECONDS

if TYPE_CHECKING:
    from argosy.cli.support.cert_expiry import CertificateReport

RANGES_PER_PAGE = 256
RETRY_TIMEOUT_SECONDS = 60.0  # for an order to come after another change of the same range
RETRY_INTERVAL_SECONDS = 0.5
NODE_COLUMNS = ("node", "address", "state", "last heard", "replicas", "leads", "labels")
RANGE_COLUMNS = ("range", "from", "to", "replicas on", "leader", "size", "load/s")

RequestFn = Callable[[Any], Any]  # a message -> group 0's answer
Listing = tuple[Sequence[str], list[tuple[Any, ...]]]


@dataclass(frozen=True, slots=True)
class AdminSession:
    """Where to ask, and how to answer."""

    address: str
    tls_dir: str | None
    as_json: bool

    def request(self, message: Any) -> Any:
        """Group 0's answer; what is refused only for the moment is asked for again, for up to PATIENCE_SECONDS.

        Raises `Unavailable` if there is none, ClickException if it refuses.
        """
        with remote.open_connection(self.address, self.tls_dir) as (connection, driver):
            reply = driver.run(self._request_with_retries(connection, message))
        if isinstance(reply, Refused):
            raise click.ClickException(reply.reason)
        return reply

    def _request_with_retries(self, connection: remote.ClusterConnection, message: Any) -> Coro[Any]:
        reply = yield from connection.admin_request(message, remote.ADMIN_TIMEOUT_SECONDS)
        if _is_retryable(reply):
            deadline = connection.clock.now() + RETRY_TIMEOUT_SECONDS
            with self._spinner():
                while _is_retryable(reply) and connection.clock.now() < deadline:
                    yield Sleep(RETRY_INTERVAL_SECONDS)
                    reply = yield from connection.admin_request(message, remote.ADMIN_TIMEOUT_SECONDS)
        return reply

    def _spinner(self) -> AbstractContextManager[object]:
        """What moves on a terminal meanwhile."""
        console = output.console()
        quiet = self.as_json or not console.is_terminal
        return nullcontext() if quiet else console.status("waiting until another change is over")

    def print_done(self, text: str) -> None:
        """Say what has been done."""
        if self.as_json:
            output.print_json({"done": text})
        else:
            click.echo(text)


def _is_retryable(reply: Any) -> bool:
    return isinstance(reply, Refused) and reply.retryable


def print_status(session: AdminSession) -> bool:
    """Print how the cluster is; True if all is well."""
    status: ClusterStatusResponse = session.request(GetClusterStatus())
    certificates = _fetch_certificates(session, status)
    if session.as_json:
        output.print_json(
            status_json(status) | {"certificates": [] if certificates is None else certificates.to_json()}
        )
        return status.healthy
    count, groups = output.format_count, f"of {status.ranges + 1} groups (group 0, and one for each range)"
    how = "healthy" if status.healthy else "NOT HEALTHY"
    click.echo(f"{how}: {count(status.nodes, 'node')}, {count(status.ranges, 'range')}")
    click.echo(f"{count(status.fault_tolerance, 'more node')} may die before some range stops")
    for number, text in (
        (
            len(status.suspect_nodes),
            f"silent nodes: {_join_ids(status.suspect_nodes)}; start them, or see `argosy decommission`",
        ),
        *((1, _broken_link_text(one, other)) for one, other in status.broken_links),
        (
            len(status.draining),
            f"draining nodes: {_join_ids(status.draining)}; stopping one that still runs counts as a death",
        ),
        *((1, f"node {node} is leaving: {count(left, 'replica')} left there") for node, left in status.decommissioning),
        *((1, text) for text in status.write_stall_reasons),
        *((1, text) for text in _corruption_lines(status)),
        (
            status.unavailable,
            f"{status.unavailable} {groups} have no live majority; if it never comes back, see `argosy recover`",
        ),
        (status.under_replicated, f"{status.under_replicated} {groups} have fewer live voters than wanted"),
        (status.leaderless, f"{count(status.leaderless, 'range')} without a known leader"),
        *((1, text) for text in ([] if certificates is None else certificates.warnings())),
        *((1, text) for text in _pending_change_lines(status)),
        (
            status.retention_seconds != RETENTION_SECONDS,
            f"snapshots, at any replica, surely reach {output.format_duration(int(status.retention_seconds * 1000))} back",
        ),
    ):
        if number:
            click.echo(text)
    return status.healthy


def _corruption_lines(status: ClusterStatusResponse) -> Iterator[str]:
    """Describe corrupt replicas."""
    for group, node in status.quarantined:
        yield (
            f"the replica of {format_groups([group])} on node {node} is corrupt and quarantined; it is replaced once a "
            "majority of the replicas has been verified"
        )
    for group in status.inconsistent:
        yield f"the replicas of {format_groups([group])} differ and no majority agrees; nothing is replaced automatically"
    for group, node in status.replaced:
        yield f"a corrupt replica of {format_groups([group])} was removed from node {node}; check that node's disk"


def _broken_link_text(one: int, other: int) -> str:
    return (
        f"broken link: nodes {one} and {other} are running but cannot reach each other; "
        "check the network and firewalls between them"
    )


def _pending_change_lines(status: ClusterStatusResponse) -> Iterator[str]:
    """What is under way."""
    if status.active_operators:
        yield f"{output.format_count(status.active_operators, 'group')} being changed"
    for by_load, what in ((False, "being split"), (True, "being split by load, if a key divides the requests")):
        if groups := [group for group, busy in status.splitting if busy == by_load]:
            yield f"{what}: {output.format_ids('range', groups)}"
    for left, right in status.merging:
        yield f"range {right} is joining range {left}, and is frozen until that is done or given up"


def _fetch_certificates(session: AdminSession, status: ClusterStatusResponse) -> "CertificateReport | None":
    """Where there is TLS; silent nodes are not waited for."""
    if session.tls_dir is None:
        return None
    from argosy.cli.support.cert_expiry import fetch_certificates  # cryptography takes a tenth of a second to import

    there = [each for each in session.request(ListNodes()).nodes if each.state != "removed"]
    return fetch_certificates(
        session.tls_dir, {each.node: each.address for each in there if each.node not in status.suspect_nodes}
    )


def _join_ids(nodes: Sequence[int]) -> str:
    return ", ".join(map(str, nodes))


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


def print_nodes(session: AdminSession) -> None:
    """Print every node."""
    if session.as_json:
        output.print_json([node_json(each) for each in session.request(ListNodes()).nodes])
        return
    output.console().print(output.make_table("", *node_listing(session.request)))


def node_listing(request: RequestFn) -> Listing:
    """The table of all nodes."""
    return NODE_COLUMNS, [_node_cells(each) for each in request(ListNodes()).nodes]


def _node_cells(node: NodeStatus) -> tuple[object, ...]:
    labels = " ".join(f"{name}={value}" for name, value in node.labels)
    heard = "" if node.state == "removed" else f"{output.format_duration(node.silent_milliseconds)} ago"
    return node.node, node.address, format_node_state(node), heard, node.replicas, node.leaders, labels


def list_ranges(request: RequestFn) -> list[RangeStatus]:
    """Every range in key order."""
    statuses: list[RangeStatus] = []
    key: bytes | None = MIN_KEY
    while key is not None:
        page = request(ListRanges(key, RANGES_PER_PAGE))
        statuses += page.ranges
        key = page.resume_key
    return statuses


def print_ranges(session: AdminSession) -> None:
    """Print every range."""
    if session.as_json:
        output.print_json([range_json(each) for each in list_ranges(session.request)])
        return
    output.console().print(output.make_table("", *range_listing(session.request)))


def range_listing(request: RequestFn) -> Listing:
    """The table of all ranges."""
    return RANGE_COLUMNS, [range_cells(each) for each in list_ranges(request)]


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
