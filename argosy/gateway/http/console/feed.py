"""The task that polls the cluster for the console. Its cost does not depend on the number of viewers.

The status, counters and events are always polled, so that a new viewer sees the recent past. Ranges and contended keys
are polled for viewers. When the placement driver does not answer, its last answers are kept and marked as stale.
"""

import gzip
import json
from functools import cached_property
from math import inf
from typing import Any, Final

import trio

from argosy.api.key_names import read_notation
from argosy.gateway.base.context import Gateway
from argosy.gateway.http.console import documents
from argosy.gateway.http.console.events import EventHistory
from argosy.gateway.http.console.series import RequestSeries
from argosy.node.base.clock import wall_time
from argosy.node.base.codec import Message
from argosy.ranges.base.keys import MIN_KEY
from argosy.ranges.placement.protocol import admin
from argosy.ranges.placement.protocol.config import RANGES_PER_LOOKUP_MAX
from argosy.runtime.monitoring.messages import GetNodeMetrics, NodeMetricsResponse
from argosy.runtime.monitoring.summaries import RangeFigures, fetch_figures
from argosy.txn.contention.messages import ContendedKey, ContendedKeysResponse, GetContendedKeys
from argosy.txn.protocol.key_notation import KeyNotation

VIEWED_POLL_SECONDS: Final = 1.0
UNVIEWED_POLL_SECONDS: Final = 5.0
UNVIEWED_LISTING_SECONDS: Final = 300.0
VIEWER_SECONDS: Final = 10.0  # The console counts as viewed for this long after a request.
NAMES_SECONDS: Final = 10.0  # The names of tables are read at most this often.
QUERY_SECONDS: Final = 1.5
# The pause after each page of ranges. 10,000 ranges take the placement driver's leader 10 short steps in 5 s.
PAGE_PAUSE_SECONDS: Final = 0.5


class Document:
    """A JSON document, which is encoded and compressed at most once."""

    def __init__(self, value: object) -> None:
        self._value = value

    @cached_property
    def plain(self) -> bytes:
        """The encoded document."""
        return json.dumps(self._value, separators=(",", ":")).encode()

    @cached_property
    def gzipped(self) -> bytes:
        """The encoded and compressed document."""
        return gzip.compress(self.plain, compresslevel=1)


class ConsoleFeed:
    """The latest documents. The overview has the time of `ranges`, so a viewer fetches each of those only once."""

    def __init__(self, gateway: Gateway) -> None:
        self.overview, self.ranges = Document({}), Document({"time": 0, "ranges": []})
        self._gateway = gateway
        self._viewed_until = -inf
        self._viewer_arrived, self.has_overview = trio.Event(), trio.Event()
        self._series, self._events = RequestSeries(), EventHistory()
        self._status: admin.ClusterStatusResponse | None = None
        self._status_time = self._ranges_time = 0.0
        self._nodes: tuple[admin.NodeStatus, ...] = ()
        self._notation = KeyNotation()
        self.starts: list[bytes] = []  # the first keys of the listed ranges
        self.figures: dict[int, RangeFigures] = {}  # by group id, in the order of `starts`
        self._hot_keys: list[bytes] = []

    def note_viewer(self) -> None:
        """Poll at the rate for viewers from now on."""
        if not self._is_viewed():
            arrived, self._viewer_arrived = self._viewer_arrived, trio.Event()
            arrived.set()
        self._viewed_until = trio.current_time() + VIEWER_SECONDS

    def _is_viewed(self) -> bool:
        return trio.current_time() < self._viewed_until

    async def run(self) -> None:
        """Poll until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._poll_ranges)
            nursery.start_soon(self._poll_names)
            while True:
                started_at = trio.current_time()
                await self._poll_overview()
                with trio.move_on_at(
                    started_at + (VIEWED_POLL_SECONDS if self._is_viewed() else UNVIEWED_POLL_SECONDS)
                ):
                    await self._viewer_arrived.wait()

    async def _ask_placement_driver(self, message: Message) -> Any:
        return await self._gateway.run(self._gateway.database.router.call_pd(message, QUERY_SECONDS))

    async def _poll_overview(self) -> None:
        gateway = self._gateway
        is_current = await self._poll_status()
        addresses = {each.node: each.address for each in self._nodes if each.state != "removed"}
        range_cache = gateway.connection.client.range_cache
        range_cache.update_addresses(addresses.items() if is_current else ())
        addresses = addresses or {gateway.config.node: gateway.config.node_address, **dict(range_cache.pd_addresses())}
        answered: set[int] = set()
        contended: list[ContendedKey] = []
        async with trio.open_nursery() as nursery:
            for node in addresses:
                nursery.start_soon(self._poll_node, node, answered, contended)
        now, rates = wall_time(), self._series.end_interval(wall_time())
        self._events.observe(now, self._status if is_current else None)
        known = {each.node: each for each in self._nodes}
        self._hot_keys = [each.key for each in contended]
        self._hot_keys += [each.key for each in self._status.hot_spots] if self._status else []
        self.overview = Document(
            {
                "time": now,
                "node": gateway.config.node,
                "cluster": gateway.database.router.cluster.hex()[:8],
                "stale": not is_current,
                "status_time": self._status_time,
                "ranges_time": self._ranges_time,
                "status": None if self._status is None else documents.status_json(self._status, self._notation),
                "nodes": [
                    documents.node_json(node, address, known.get(node), is_current, node in answered, rates.get(node))
                    | documents.planes_json(known.get(node))
                    for node, address in sorted(addresses.items())
                ],
                "series": list(self._series.points),
                "contended": documents.contended_json(contended, self._notation),
                "events": self._events.to_json(),
            }
        )
        self.has_overview.set()

    async def _poll_names(self) -> None:
        """Read the names of tables for viewers. This is a separate task, so that no document waits for the catalog."""
        while True:
            if not self._is_viewed():
                await self._viewer_arrived.wait()
                await trio.sleep(VIEWED_POLL_SECONDS)  # The ranges are listed meanwhile.
            keys = self.starts + self._hot_keys
            self._notation = await self._gateway.run(read_notation(self._gateway.database.router, keys))
            await trio.sleep(NAMES_SECONDS)

    async def _poll_status(self) -> bool:
        """Update the status and the nodes, and return whether the placement driver has answered."""
        status = await self._ask_placement_driver(admin.GetClusterStatus())
        if not isinstance(status, admin.ClusterStatusResponse):
            return False
        self._status, self._status_time = status, wall_time()
        if isinstance(reply := await self._ask_placement_driver(admin.ListNodes()), admin.ListNodesResponse):
            self._nodes = reply.nodes
        return True

    async def _poll_node(self, node: int, answered: set[int], contended: list[ContendedKey]) -> None:
        reply = await self._gateway.ask_node(node, GetNodeMetrics(False, self._events.cursor(node)), QUERY_SECONDS)
        if not isinstance(reply, NodeMetricsResponse):
            return
        answered.add(node)
        self._series.add(node, reply)
        self._events.add(node, reply.events)
        if self._is_viewed():
            keys = await self._gateway.ask_node(node, GetContendedKeys(documents.CONTENDED_KEYS_MAX), QUERY_SECONDS)
            contended += keys.keys if isinstance(keys, ContendedKeysResponse) else ()

    async def _poll_ranges(self) -> None:
        """List the ranges. Without viewers they are still listed now and then, so that there is a map in an outage."""
        while True:
            started_at = trio.current_time()
            await self._list_ranges()
            await trio.sleep_until(started_at + VIEWED_POLL_SECONDS)
            if self._ranges_time and not self._is_viewed():
                with trio.move_on_after(UNVIEWED_LISTING_SECONDS):
                    await self._viewer_arrived.wait()

    async def _list_ranges(self) -> None:
        ranges: list[admin.RangeStatus] = []
        key = MIN_KEY
        while True:
            page = await self._ask_placement_driver(admin.ListRanges(key, RANGES_PER_LOOKUP_MAX))
            if not isinstance(page, admin.ListRangesResponse):
                return
            # After a merge between two pages, the later page starts within the earlier one.
            while ranges and page.ranges and ranges[-1].descriptor.start >= page.ranges[0].descriptor.start:
                ranges.pop()
            ranges += page.ranges
            if page.resume_key is None:
                break
            key = page.resume_key
            await trio.sleep(PAGE_PAUSE_SECONDS)
        figures = await self._gateway.run(fetch_figures(self._gateway.database.router, ranges))
        self._ranges_time = wall_time()
        self.starts = [each.descriptor.start for each in ranges]
        self.figures = {each.descriptor.group_id: own for each, own in zip(ranges, figures, strict=True)}
        rows = [documents.range_json(*each, self._notation) for each in zip(ranges, figures, strict=True)]
        self.ranges = Document({"time": self._ranges_time, "ranges": rows})
