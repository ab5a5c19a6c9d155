"""The cluster as etcd's clients see it: each node is a member, and the placement driver's leader is the leader.

A gateway stores its URL with its node's incarnation. The URL therefore stays listed while the node is down, as in etcd,
and disappears when the node is started without the gateway.
"""

from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

import trio

from argosy.gateway.base.context import Gateway
from argosy.gateway.base.shared import SharedQuery
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import ETCD_SPACE, MIN_KEY
from argosy.ranges.placement.protocol import admin
from argosy.ranges.placement.protocol.config import RANGES_PER_LOOKUP_MAX
from argosy.ranges.placement.protocol.messages import GetRoutes, RoutesResponse
from argosy.runtime.monitoring.messages import CheckNodeHealth
from argosy.txn.etcd.members import publish_url, read_urls
from argosy.txn.etcd.model import RangeRequest
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.protocol.errors import ArgosyError
from argosy.txn.requests.etcd import ETCD_SPACE_END

# Clients choose paths and features by the version. Kubernetes asks for watch progress only from this one on (rule G9).
VERSION: Final = "3.5.13"
QUERY_SECONDS: Final = 3.0
FRESH_SECONDS: Final = 0.1
POLL_SECONDS: Final = 1.0
LEADERLESS_SECONDS: Final = 4.0  # longer than an election


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The fields of each Member message, the leader's node id or 0, and the bytes in the ranges with etcd's keys."""

    members: tuple[dict[str, Any], ...] = ()
    leader: int = 0
    size: int = 0
    revision: int = 0


class Cluster:
    """The queries about the cluster. Callers need no login, so all of them share each result."""

    def __init__(self, gateway: Gateway, store: EtcdStore) -> None:
        self.has_leader = True
        self.view = SharedQuery(self._query_view, FRESH_SECONDS)
        self.problem = SharedQuery(self._query_problem, FRESH_SECONDS)
        self.node_problem = SharedQuery(self._query_node_problem, FRESH_SECONDS)
        self._gateway, self._store, self._router = gateway, store, gateway.database.router
        self._view = ClusterView()

    async def revision(self) -> int:
        """Return the current revision. Raises Unavailable."""
        return await self._gateway.run(self._store.revision())

    async def publish(self) -> None:
        """Store this gateway's URL, however long the cluster takes to accept it."""
        gateway, config = self._gateway, self._gateway.config
        while True:
            with suppress(ArgosyError):
                await gateway.run(publish_url(gateway.database, config.node, config.incarnation, config.etcd_url))
                return
            await trio.sleep(POLL_SECONDS)

    async def monitor_leader(self) -> None:
        """Keep `has_leader` up to date, until cancelled."""
        while True:
            reply = await self._gateway.run(self._router.call_pd(GetRoutes(MIN_KEY, 1), LEADERLESS_SECONDS))
            self.has_leader = type(reply) is RoutesResponse
            await trio.sleep(POLL_SECONDS if self.has_leader else FRESH_SECONDS)

    async def _query_problem(self) -> str:
        """Return why a read fails, or an empty text."""
        with trio.move_on_after(QUERY_SECONDS), suppress(ArgosyError):
            await self._gateway.run(self._store.range(RangeRequest(b"health", keys_only=True)))
            return ""
        return "RAFT NO LEADER"

    async def _query_node_problem(self) -> str:
        """Return why the gateway's own node counts as stuck, or an empty text. This needs no quorum."""
        node = self._gateway.config.node
        reply = await self._gateway.ask_node(node, CheckNodeHealth(False), QUERY_SECONDS)
        if type(reply) is Refused:
            return reply.reason
        return "" if type(reply) is Done else f"node {node} has not answered within {QUERY_SECONDS:g} s"

    async def _query_view(self) -> ClusterView:
        self._view = replace(self._view, leader=0)
        with trio.move_on_after(QUERY_SECONDS), suppress(ArgosyError):
            await self._gateway.run(self._update_view())
        return self._view

    def _update_view(self) -> Coro[None]:
        listing = yield from self._router.call_pd(admin.ListNodes(), QUERY_SECONDS)
        if type(listing) is not admin.ListNodesResponse:
            return
        leader, config = self._router.range_cache.leaders.get(PD_GROUP_ID, 0), self._gateway.config
        urls = yield from read_urls(self._gateway.database)
        urls[config.node] = config.incarnation, config.etcd_url
        members = tuple(
            _member(each, *urls.get(each.node, (0, ""))) for each in listing.nodes if each.state != "removed"
        )
        self._view = ClusterView(members, leader, (yield from self._size()), self._store.known_revision)

    def _size(self) -> Coro[int]:
        size = 0
        key: bytes | None = ETCD_SPACE
        while key is not None and key < ETCD_SPACE_END:
            page = yield from self._router.call_pd(admin.ListRanges(key, RANGES_PER_LOOKUP_MAX), QUERY_SECONDS)
            if type(page) is not admin.ListRangesResponse:
                break
            size += sum(each.size for each in page.ranges if each.descriptor.start < ETCD_SPACE_END)
            key = page.resume_key
        return size


def _member(node: admin.NodeStatus, incarnation: int, url: str) -> dict[str, Any]:
    urls = [url] if url and incarnation >= node.incarnation else []
    return {"ID": node.node, "name": f"node{node.node}", "peerURLs": [f"argosy://{node.address}"], "clientURLs": urls}
