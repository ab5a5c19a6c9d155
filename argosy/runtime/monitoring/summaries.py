"""The summaries of ranges, for display. They change with every write, so heartbeats do not carry them."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.placement.protocol.admin import ListNodes, ListNodesResponse, RangeStatus
from argosy.ranges.routing.router import Router
from argosy.ranges.state.statistics import NEVER, RangeSummary
from argosy.runtime.monitoring.messages import GetRangeSummaries, RangeSummaries

QUERY_SECONDS: Final = 1.5


class RangeFigures(NamedTuple):
    """The figures of one range. Each is None if it is unknown, or if the range has no such row."""

    live_bytes: int | None = None
    dead_bytes: int | None = None
    oldest_garbage: int | None = None
    oldest_intent: int | None = None
    newest_write: int | None = None


def fetch_figures(router: Router, ranges: Sequence[RangeStatus]) -> Coro[list[RangeFigures]]:
    """Return the figures of each range, with one request to each node that leads any."""
    listing = yield from router.call_pd(ListNodes(), QUERY_SECONDS)
    if isinstance(listing, ListNodesResponse):
        unknown = [each for each in listing.nodes if router.range_cache.address(each.node) is None]
        router.range_cache.update_addresses((each.node, each.address) for each in unknown if each.state != "removed")
    leaders = sorted({each.leader for each in ranges if each.leader})
    replies = yield from Gather(
        tuple(Send(node, PD_GROUP_ID, 0, GetRangeSummaries(), QUERY_SECONDS) for node in leaders)
    )
    figures = {
        group_id: _figures_of(summary)
        for reply in replies
        if isinstance(reply, RangeSummaries)
        for group_id, summary in reply.summaries
    }
    return [figures.get(each.descriptor.group_id, RangeFigures()) for each in ranges]


def _figures_of(summary: RangeSummary) -> RangeFigures:
    if summary.newest_write == NEVER:  # An earlier release has written the range, and it has had no survey yet.
        return RangeFigures()
    return RangeFigures(
        live_bytes=summary.live_bytes,
        dead_bytes=summary.size - summary.live_bytes,
        oldest_garbage=None if summary.oldest_garbage == NEVER else summary.oldest_garbage,
        oldest_intent=None if summary.oldest_intent == NEVER else summary.oldest_intent,
        newest_write=summary.newest_write or None,
    )
