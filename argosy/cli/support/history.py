"""The output of `argosy ranges --history`."""

from collections.abc import Sequence

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.placement.protocol.admin import ListNodes, NodeStatus
from argosy.ranges.placement.protocol.conditions import GetHistory, HistoryResponse
from argosy.ranges.routing.router import REJECTIONS, Router

COLUMNS = ("started", "range", "change", "reason", "outcome")
QUERY_SECONDS = 3.0
SHOWN_MAX = 100


def print_history(session: AdminSession) -> None:
    """Print the changes that all nodes remember, and what the scheduler cannot do."""
    nodes = [each for each in session.request(ListNodes()).nodes if each.state != "removed"]
    with session.connect() as (connection, driver):
        replies = driver.run(_fetch(connection.client.router, nodes))
    changes = sorted([change for reply in replies.values() for change in reply.changes], reverse=True)
    obstacles = [text for reply in replies.values() for text in reply.obstacles]
    silent = [each.node for each in nodes if each.node not in replies]
    if session.as_json:
        keys = ("seconds_ago", "range", "change", "reason", "outcome")
        listed = [dict(zip(keys, each, strict=True)) for each in changes]
        output.print_json({"changes": listed, "obstacles": obstacles, "silent": silent})
        return
    rows = [
        (f"{output.format_duration(int(age * 1000))} ago", group_id or "driver", change, reason, outcome)
        for age, group_id, change, reason, outcome in changes[-SHOWN_MAX:]
    ]
    output.console().print(output.make_table("", COLUMNS, rows))
    if len(changes) > SHOWN_MAX:
        click.echo(f"these are the last {SHOWN_MAX} of {len(changes)} changes; --json lists all")
    if silent:
        click.echo(f"{output.format_ids('node', silent)} did not answer, so changes may be missing")
    for text in obstacles:
        click.echo(text)


def _fetch(router: Router, nodes: Sequence[NodeStatus]) -> Coro[dict[int, HistoryResponse]]:
    router.range_cache.update_addresses([(each.node, each.address) for each in nodes])
    replies = yield from Gather(tuple(Send(each.node, PD_GROUP_ID, 0, GetHistory(), QUERY_SECONDS) for each in nodes))
    for reply in replies:
        if type(reply) in REJECTIONS:
            raise reply.error()
    return {each.node: reply for each, reply in zip(nodes, replies, strict=True) if type(reply) is HistoryResponse}
