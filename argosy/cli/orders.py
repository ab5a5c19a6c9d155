"""Questions and orders to a running cluster, and their answers as tables or JSON.

Owns the forms of the answers. Does not own the messages (ranges/placement/messages.py) nor the way to the
cluster (argosy/remote.py). Read next: argosy/cli/shown.py.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import click

from argosy import remote
from argosy.cli import shown
from argosy.cli.json_output import node_json, range_json, settings_json, status_json
from node.flow import Flow, Sleep
from node.messages import Refused
from node.terminal import group_names, harmless
from ranges.config import KEY_BYTES_MAX
from ranges.descriptor import holders
from ranges.keys import FIRST_KEY, USER, is_key, range_key_text
from ranges.placement.merges import MergeRange
from ranges.placement.messages import (
    ClusterStatus,
    ListNodes,
    ListRanges,
    MoveLeader,
    MoveReplica,
    NodeStatus,
    RangeStatus,
    Rules,
    SetRules,
    SplitRange,
    StatusIs,
)
from ranges.placement.status import condition
from txn.config import RETENTION_SECONDS

if TYPE_CHECKING:
    from argosy.cli.ending import Seen

RANGES_PER_PAGE = 256
PATIENCE_SECONDS = 60.0  # for an order to come after another change of the same range
AGAIN_SECONDS = 0.5
NODE_COLUMNS = ("node", "address", "state", "last heard", "replicas", "leads", "labels")
RANGE_COLUMNS = ("range", "from", "to", "replicas on", "leader", "size", "load/s")

Ask = Callable[[Any], Any]  # a message -> group 0's answer
Listing = tuple[Sequence[str], list[tuple[Any, ...]]]


@dataclass(frozen=True, slots=True)
class Session:
    """Where to ask, and how to answer."""

    address: str
    tls_dir: str | None
    as_json: bool

    def ask(self, message: Any) -> Any:
        """Group 0's answer; what is refused only for the moment is asked for again, for up to PATIENCE_SECONDS.

        Raises `Unavailable` if there is none, ClickException if it refuses.
        """
        with remote.runner(self.address, self.tls_dir) as (connection, calls):
            reply = calls.run(self._ask(connection, message))
        if isinstance(reply, Refused):
            raise click.ClickException(reply.why)
        return reply

    def _ask(self, connection: remote.Connection, message: Any) -> Flow[Any]:
        reply = yield from connection.control(message, remote.CONTROL_SECONDS)
        if _is_early(reply):
            until = connection.clock.now() + PATIENCE_SECONDS
            with self._waiting():
                while _is_early(reply) and connection.clock.now() < until:
                    yield Sleep(AGAIN_SECONDS)
                    reply = yield from connection.control(message, remote.CONTROL_SECONDS)
        return reply

    def _waiting(self) -> AbstractContextManager[object]:
        """What moves on a terminal meanwhile."""
        console = shown.console()
        quiet = self.as_json or not console.is_terminal
        return nullcontext() if quiet else console.status("waiting until another change is over")

    def done(self, text: str) -> None:
        """Say what has been done."""
        if self.as_json:
            shown.print_json({"done": text})
        else:
            click.echo(text)


def _is_early(reply: Any) -> bool:
    return isinstance(reply, Refused) and reply.soon


def status(session: Session) -> bool:
    """Print how the cluster is; True if all is well."""
    found: StatusIs = session.ask(ClusterStatus())
    seen = _certificates(session, found)
    if session.as_json:
        shown.print_json(status_json(found) | {"certificates": [] if seen is None else seen.rows()})
        return found.healthy
    count, groups = shown.count_text, f"of {found.ranges + 1} groups (group 0, and one for each range)"
    how = "healthy" if found.healthy else "NOT HEALTHY"
    click.echo(f"{how}: {count(found.nodes, 'node')}, {count(found.ranges, 'range')}")
    click.echo(f"{count(found.failures, 'more node')} may die before some range stops")
    for number, text in (
        (len(found.silent), f"silent nodes: {_list(found.silent)}; start them, or see `argosy decommission`"),
        *((1, _broken_link_text(one, other)) for one, other in found.broken_links),
        (
            len(found.draining),
            f"draining nodes: {_list(found.draining)}; stopping one that still runs counts as a death",
        ),
        *((1, f"node {node} is leaving: {count(left, 'replica')} left there") for node, left in found.leaving),
        *((1, text) for text in found.full),
        *((1, text) for text in _damage(found)),
        (
            found.stopped,
            f"{found.stopped} {groups} have no live majority; if it never comes back, see `argosy recover`",
        ),
        (found.short, f"{found.short} {groups} have fewer live voters than wanted"),
        (found.leaderless, f"{count(found.leaderless, 'range')} without a known leader"),
        *((1, text) for text in ([] if seen is None else seen.lines())),
        *((1, text) for text in _changes(found)),
        (
            found.kept_seconds != RETENTION_SECONDS,
            f"snapshots, at any replica, surely reach {shown.duration_text(int(found.kept_seconds * 1000))} back",
        ),
    ):
        if number:
            click.echo(text)
    return found.healthy


def _damage(found: StatusIs) -> Iterator[str]:
    """Describe corrupt replicas."""
    for group, node in found.quarantined:
        yield (
            f"the replica of {group_names([group])} on node {node} is corrupt and quarantined; it is replaced once a "
            "majority of the replicas has been verified"
        )
    for group in found.inconsistent:
        yield f"the replicas of {group_names([group])} differ and no majority agrees; nothing is replaced automatically"
    for group, node in found.replaced:
        yield f"a corrupt replica of {group_names([group])} was removed from node {node}; check that node's disk"


def _broken_link_text(one: int, other: int) -> str:
    return (
        f"broken link: nodes {one} and {other} are running but cannot reach each other; "
        "check the network and firewalls between them"
    )


def _changes(found: StatusIs) -> Iterator[str]:
    """What is under way."""
    if found.moving:
        yield f"{shown.count_text(found.moving, 'group')} being changed"
    for by_load, what in ((False, "being split"), (True, "being split by load, if a key divides the requests")):
        if groups := [group for group, busy in found.splitting if busy == by_load]:
            yield f"{what}: {shown.named_text('range', groups)}"
    for left, right in found.merging:
        yield f"range {right} is joining range {left}, and is frozen until that is done or given up"


def _certificates(session: Session, found: StatusIs) -> "Seen | None":
    """Where there is TLS; silent nodes are not waited for."""
    if session.tls_dir is None:
        return None
    from argosy.cli.ending import see  # cryptography takes a tenth of a second to import

    there = [each for each in session.ask(ListNodes()).nodes if each.state != "removed"]
    return see(session.tls_dir, {each.node: each.address for each in there if each.node not in found.silent})


def _list(nodes: Sequence[int]) -> str:
    return ", ".join(map(str, nodes))


def rules(session: Session, changes: dict[str, int]) -> None:
    """Print the rules that the cluster follows; with changes, order them first."""
    found: Rules = session.ask(ClusterStatus()).rules
    if changes:
        try:
            found = found.but(**changes)
            found.check()
        except ValueError as error:
            raise click.ClickException(str(error)) from error
        session.ask(SetRules(found))
    if session.as_json:
        shown.print_json(settings_json(found))
        return
    never = "never"
    rows = (
        ("replicas", found.replicas, "of each range, as far as there are nodes"),
        ("split bytes", shown.size_text(found.split_bytes) if found.split_bytes else never, "a larger range is split"),
        ("split load", f"{found.split_load} requests/s" if found.split_load else never, "a busier range is split"),
        ("merge bytes", shown.size_text(found.merge_bytes) if found.merge_bytes else never, "smaller neighbours join"),
        ("dead after", shown.duration_text(found.dead_milliseconds), "a silent node's replicas move elsewhere"),
    )
    shown.console().print(shown.table("", ("rule", "value", "what it does"), rows))


def nodes(session: Session) -> None:
    """Print every node."""
    if session.as_json:
        shown.print_json([node_json(each) for each in session.ask(ListNodes()).nodes])
        return
    shown.console().print(shown.table("", *node_listing(session.ask)))


def node_listing(ask: Ask) -> Listing:
    """The table of all nodes."""
    return NODE_COLUMNS, [_node_cells(each) for each in ask(ListNodes()).nodes]


def _node_cells(node: NodeStatus) -> tuple[object, ...]:
    labels = " ".join(f"{name}={value}" for name, value in node.labels)
    heard = "" if node.state == "removed" else f"{shown.duration_text(node.silent_milliseconds)} ago"
    return node.node, node.address, condition(node), heard, node.replicas, node.leaders, labels


def all_ranges(ask: Ask) -> list[RangeStatus]:
    """Every range in key order."""
    found: list[RangeStatus] = []
    key: bytes | None = FIRST_KEY
    while key is not None:
        page = ask(ListRanges(key, RANGES_PER_PAGE))
        found += page.ranges
        key = page.more
    return found


def ranges(session: Session) -> None:
    """Print every range."""
    if session.as_json:
        shown.print_json([range_json(each) for each in all_ranges(session.ask)])
        return
    shown.console().print(shown.table("", *range_listing(session.ask)))


def range_listing(ask: Ask) -> Listing:
    """The table of all ranges."""
    return RANGE_COLUMNS, [range_cells(each) for each in all_ranges(ask)]


def range_cells(found: RangeStatus) -> tuple[object, ...]:
    """A range as a row of a table."""
    descriptor = found.descriptor
    return (
        descriptor.group,
        range_key_text(descriptor.start),
        range_key_text(descriptor.end),
        holders(descriptor),
        found.leader or "-",
        shown.size_text(found.size),
        found.load,
    )


def split(session: Session, key: str) -> None:
    """Split the range that holds a key at it."""
    session.ask(SplitRange(_range_key(key)))
    session.done(f"split at {harmless(key)}")


def merge(session: Session, key: str) -> None:
    """Merge the range that begins at a key into its left neighbour."""
    at = _range_key(key)

    def begins() -> bool:
        return any(each.descriptor.start == at for each in session.ask(ListRanges(at, 1)).ranges)

    if not begins():
        raise click.ClickException(f"no range begins at {harmless(key)}: `argosy ranges` lists them")
    try:
        session.ask(MergeRange(at))
    except click.ClickException:
        if begins():  # else it was done by an order whose answer came too late
            raise
    session.done(f"merged at {harmless(key)}")


def _range_key(key: str) -> bytes:
    try:
        found = USER + shown.key_bytes(key)
    except ValueError as error:
        form = "hexadecimal after 0x" if key.startswith("0x") else "UTF-8: give its bytes, after 0x"
        raise click.BadParameter(f"{key} is not {form}", param_hint="KEY") from error
    if not is_key(found):
        raise click.BadParameter(f"it is longer than the {KEY_BYTES_MAX} bytes that a key may have", param_hint="KEY")
    return found


def move(session: Session, group: int, node: int, source: int | None) -> None:
    """Move a range's leader or one replica to a node."""
    found = next((each for each in all_ranges(session.ask) if each.descriptor.group == group), None)
    if found is None:
        raise click.ClickException(f"there is no range {group}: `argosy ranges` lists them")
    holders = {each.node for each in found.descriptor.replicas}
    if node in holders:
        if source is not None:
            raise click.ClickException(f"node {node} holds range {group} already: without --from it becomes its leader")
        session.ask(MoveLeader(group, node))
        session.done(f"range {group} is led from node {node}")
        return
    giver = source or found.leader or min(holders)
    session.ask(MoveReplica(group, giver, node))
    session.done(f"range {group}: its replica on node {giver} moves to node {node}")
