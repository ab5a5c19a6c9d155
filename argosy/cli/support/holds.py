"""The part of `argosy status` that names the holders of garbage collection."""

from collections.abc import Iterator

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.holds import HoldList, ListHolds

HOLDS_SHOWN_MAX = 5


def fetch_holds(session: AdminSession, status: ClusterStatusResponse) -> HoldList | None:
    """Return the holds, or None if they are unknown. They are in a range, whose outage must not hide the status."""
    if status.unavailable:
        return None
    try:
        reply: HoldList = session.request(ListHolds())
    except Unavailable, click.ClickException:
        return None
    return reply


def describe_holds(reply: HoldList | None) -> Iterator[str]:
    """Yield a line for each of the oldest holds."""
    holds = () if reply is None else reply.holds
    for hold in holds[:HOLDS_SHOWN_MAX]:
        line = f"garbage collection is held back by {escape_control_chars(hold.holder)}"
        if hold.age_seconds is not None:
            line += f", whose transaction began {output.format_duration(int(hold.age_seconds * 1000))} ago"
        yield line
    if len(holds) > HOLDS_SHOWN_MAX:
        yield f"and by {output.format_count(len(holds) - HOLDS_SHOWN_MAX, 'later hold')}; --json lists all"


def holds_json(reply: HoldList | None) -> list[dict[str, object]] | None:
    """Return the holds as `argosy status --json` shows them."""
    if reply is None:
        return None
    return [
        {"holder": each.holder, "timestamp": each.timestamp, "age_seconds": each.age_seconds} for each in reply.holds
    ]
