"""The service by which a node stands in for the placement driver, with what it knows itself (rules PD1 and PD2)."""

from collections.abc import Callable
from heapq import nsmallest
from typing import cast

from argosy.node.base.codec import Message
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Gather, Send, Spawn
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import MAX_KEY
from argosy.ranges.placement.protocol.messages import STALE_SHARE, NodeHeartbeat, NodeHeartbeatResponse, RoutesResponse
from argosy.ranges.placement.protocol.outage import (
    GetKnownTimestamp,
    GetNodeReport,
    GetNodeRoutes,
    KnownTimestamp,
    NodeReport,
)
from argosy.ranges.routing.router import LOOKUP_PREFETCH_RANGES, RPC_TIMEOUT_SECONDS, Router
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState, pay_owing_leaders

ADDRESS_SOURCES = 3  # the nodes that are asked after each unanswered heartbeat


class OutageService:
    """The handler of the queries for routes, a read timestamp and the status. `store` returns the node's store.

    `read_ts` is 0, or covers every write that was acknowledged before `_covers_until` on this node's clock. It also
    pays for the gets that the `owing_leaders` have served until then (rule R8).
    """

    def __init__(self, store: Callable[[], Store], router: Router, retention_seconds: Callable[[], float]) -> None:
        self._store = store
        self._router = router
        self._retention_seconds = retention_seconds
        self._last_asked = 0
        self.read_ts = 0
        self._covers_until = 0.0
        self.owing_leaders: dict[int, RangeLeaderState] = {}

    def services(self) -> dict[type, Callable[[Request], Coro[Message]]]:
        """Return the handlers that the node registers, by message class."""
        return {GetNodeRoutes: self._routes, GetKnownTimestamp: self._timestamp, GetNodeReport: self._report}

    def send_heartbeat(self, heartbeat: NodeHeartbeat, timeout: float) -> Coro[object]:
        """Send a heartbeat to the placement driver, keep the read timestamp of its reply, and return the reply."""
        sent_at = self._router.now()
        reply = yield from self._router.call_pd(heartbeat, timeout)
        if type(reply) is NodeHeartbeatResponse:
            self.read_ts = reply.read_ts
            self._covers_until = sent_at
            if reply.read_ts:
                pay_owing_leaders(self.owing_leaders, reply.read_ts, sent_at)
        elif reply is None:
            yield Spawn(self._fetch_addresses())
        return reply

    def _fetch_addresses(self) -> Coro[None]:
        """Ask the next few connected nodes for their addresses, without which the placement driver may never form."""
        peers = sorted(self._store().outbox.connection_by_node, key=lambda node: (node <= self._last_asked, node))
        queries = []
        for node in peers[:ADDRESS_SOURCES]:
            queries.append(Send(node, PD_GROUP_ID, 0, GetNodeRoutes(MAX_KEY), RPC_TIMEOUT_SECONDS))
            self._last_asked = node
        range_cache = self._router.range_cache
        for reply in (yield from Gather(tuple(queries))):
            if type(reply) is RoutesResponse and reply.incarnations:
                # A node that is not known here may have been removed.
                known = [(node, address) for node, address in reply.addresses if range_cache.address(node) is not None]
                range_cache.learn_addresses(known, reply.incarnations)

    def _routes(self, request: Request) -> Coro[RoutesResponse]:
        yield from ()
        key = cast(GetNodeRoutes, request.message).key
        following = [each for each in self._ranges() if each.end > key]
        ranges = nsmallest(LOOKUP_PREFETCH_RANGES, following, key=lambda each: each.start)
        descriptors = tuple(each.descriptor for each in ranges)
        range_cache = self._router.range_cache
        addresses = range_cache.addresses()
        leaders = tuple(self._leaders(ranges).values())
        return RoutesResponse(descriptors, addresses, leaders, incarnations=range_cache.incarnations(addresses))

    def _timestamp(self, _: Request) -> Coro[KnownTimestamp | Refused]:
        yield from ()
        if not self.read_ts:
            return Refused("this node has not reached the placement driver since its start")
        return KnownTimestamp(self.read_ts, self._age(), self._retention_seconds() * STALE_SHARE)

    def _report(self, _: Request) -> Coro[NodeReport]:
        yield from ()
        store = self._store()
        leaders = self._leaders(self._ranges())
        return NodeReport(
            node=store.identity.node,
            addresses=self._router.range_cache.addresses(),
            pd_members=self._router.range_cache.pd_nodes,
            pd_silent_seconds=self._age() if self.read_ts else None,
            ranges=tuple(leaders),
            served_ranges=tuple(group_id for group_id, node in leaders.items() if node == store.identity.node),
            write_stall_reason=store.write_stall_reason(),
        )

    def _age(self) -> float:
        """Return the longest time that can have passed since `_covers_until` on any clock."""
        store = self._store()
        return (store.now - self._covers_until) * (1 + store.settings.clock_rate_error)

    def _ranges(self) -> list[RangeStateMachine]:
        machines = [replica.machine for replica in self._store().replicas.by_group.values()]
        return [each for each in machines if isinstance(each, RangeStateMachine)]

    def _leaders(self, ranges: list[RangeStateMachine]) -> dict[int, int]:
        """Return the node of each range's leader by group id, or 0 if it is unknown or the range has no quorum."""
        store = self._store()
        leaders = dict.fromkeys([each.group_id for each in ranges], 0)
        for group_id in leaders.keys() - set(store.liveness.unavailable_groups().groups):
            replica = store.replicas.by_group[group_id]
            leaders[group_id] = store.identity.node if replica.leader_term else replica.not_leader_reply().node
        return leaders
