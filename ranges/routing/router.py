"""The router, which delivers a request to the leader of a key's range despite elections, splits and moves.

It retries at the leader named in a redirect, at the next replica after a timeout, and under the new range version after
a split. It also counts the attempts without a definite reply, from which the transaction layer knows whether a write
may still be applied (rules F2, F3 and M4). The transport delivers each attempt at most once, so an attempt with a
definite reply has no further effect.

The sending methods are coroutines. A caller with a cached route can skip them and yield a `Send` itself.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Any

from argosy.node.base.codec import Message
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import BUSY_SECONDS_MAX, LOCAL_NODE, Coro, CoroutineRunner, Gather, Send, Sleep
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader
from argosy.node.protocol.requests import CommandRequest, QueryRequest, ServiceRequest
from argosy.node.protocol.versions import Unsupported
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import MIN_KEY
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_STEP
from argosy.ranges.placement.protocol.config import RELAY_BYPASS_SECONDS, RELAY_TIMEOUT_SECONDS, RELAYED_TIMESTAMPS_MAX
from argosy.ranges.placement.protocol.messages import (
    GetRoutes,
    GetTimestamps,
    RelayTimestamps,
    RoutesResponse,
    TimestampsResponse,
)
from argosy.ranges.placement.protocol.outage import GetNodeRoutes
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX, Backoff, RetryState
from argosy.ranges.routing.retry import SendResult as SendResult

# The timeout of one attempt, and so the delay that a dead leader causes. Large requests get more.
RPC_TIMEOUT_SECONDS = 0.8
# A wait that overruns by more than this means that the whole process was suspended.
PROCESS_STALL_SECONDS = BUSY_SECONDS_MAX + 1.0
WRITES_PER_SECOND = 10_000  # the lowest write rate assumed when a timeout is scaled
LOOKUP_PREFETCH_RANGES = 64  # descriptors fetched per lookup
# A node counts as slow, and not as failed, if it has answered this recently. This is less than a timeout, because a
# node can answer earlier requests just before it fails.
ANSWERING_SECONDS = 0.75 * RPC_TIMEOUT_SECONDS
UNRESPONSIVE_SECONDS = 10.0  # a node that timed out is tried last for this long, or until it answers
TIMESTAMP_STALE_SECONDS = 5.0  # `latest_ts` is stale if it has not risen for this long
PD_REFRESH_TIMEOUT_SECONDS = 3_600.0  # a sync client reads the reply only during its next operation
PD_BYPASS_SECONDS = 5.0  # After the placement driver has not answered, the nodes are asked first for this long.
NODES_PER_WAVE = 16  # the nodes that are asked at the same time
NODE_LOOKUP_PAUSE_SECONDS = 0.05  # between the starts of two lookups at the nodes
FAILURE_PAUSE_SECONDS = 0.2  # after an internal error, because a node may repeat its work at once
PD_SILENT_REASON = (
    "neither the range's leader nor the placement driver, which issues the timestamps, has responded; check with "
    "`argosy status` that a majority of the nodes of each is running"
)


GET_ONE_TIMESTAMP = GetTimestamps(1)
MOVED = EpochNotMatch(())  # returned by `call` if the range version has changed since the first attempt
# The replies whose `error()` the router raises, which is a `RequestRejected`. That speaks only for the last attempt.
REJECTIONS = (Denied, Unsupported)
# The replies that the router handles itself. `call` returns none of them except MOVED.
ROUTING_ERRORS = frozenset((NotLeader, GroupNotFound, Busy, RangeNotReady, EpochNotMatch, *REJECTIONS))


@dataclass(frozen=True, slots=True)
class Background:
    """A driver's services for code that may run outside its coroutines, in the application's thread.

    `clock` returns the present time, also between two steps. `start` runs a coroutine without waiting for it.
    """

    clock: Callable[[], float]
    start: Callable[[Coro[None]], None]


def _no_nearest(nodes: Sequence[int]) -> int:
    return 0


def _leaderless_group(group_id: int, reply: Any) -> int | None:
    """Return the group id if the attempt did not reach the group's leader, and otherwise None."""
    return group_id if reply is None or type(reply) is NotLeader else None


def _next_replica(descriptor: RangeDescriptor, leader: int, retry: RetryState) -> int:
    """Return the node to try in place of a cached leader that is unresponsive or unknown."""
    return retry.next_node(leader, tuple([each.node for each in descriptor.replicas]))


def _is_impatient(request: Send) -> bool:
    """Return whether to give a request up once its node is silent. A command's long timeout stands for much work."""
    message = request.message
    if isinstance(message, CommandRequest):
        return request.timeout <= 2 * RPC_TIMEOUT_SECONDS
    return isinstance(message, QueryRequest) or (isinstance(message, ServiceRequest) and message.ends_on_silence)


def write_timeout(write_count: int) -> float:
    """Return the timeout for one attempt with this many writes. A premature retry would double the work."""
    return RPC_TIMEOUT_SECONDS + write_count / WRITES_PER_SECOND


def unit_size(_: object) -> int:
    """Return 1. Pass this as the `size` of `Router.batch_by_range` to limit batches by item count."""
    return 1


class Router:
    """A sender of requests to the leaders of ranges and of the placement driver.

    - Every attempt is counted in its `SendResult` before it is sent.
    - `latest_ts` is the largest timestamp seen in any reply, and never decreases. Autocommit writes use it as their
      `created_ts` (rule C2a).
    - `own_ts` is the newest timestamp that the oracle has issued for a transaction of this router.
    - `min_start_ts` is the highest one that has come with timestamps. Only nodes use it (rule GC4).
    - `cluster` is the id of the cluster, which the router's owner sets as soon as it is known.
    - `background` is set by the owner of a router that serves an application.
    - `local_node` is the node that is embedded in the router's process, or 0.
    - `nearest_node` returns the nearest of the given nodes, or 0 if it is not among them. The router's owner may set
      it.
    - `is_reachable` returns False for a node whose connection is lost or suspect. The router's owner sets it.
    - `timestamp_relay` is the node through which to fetch timestamps while it is reachable, or 0. Only nodes set it
      (rule O4).
    - `raises_internal_errors` is False for a node's own work. That is prepared for a timeout everywhere, but not for an
      exception, so it sees an internal error as a missing reply.
    - `answered_at` has the time of each node's last reply. The router's owner sets it.
    - After one timeout, a silent node is forgotten as the leader of all groups. It is tried last until it answers or
      `UNRESPONSIVE_SECONDS` have passed. Otherwise each of its ranges would cost another timeout.
    - A node that answers other requests keeps its routes, and gets the request once more, because the other replicas
      would only redirect it. They are tried if that attempt times out too.
    """

    __slots__ = (
        "_backoff",
        "_latest_ts_at",
        "_next_node_lookup_at",
        "_pd_failed_at",
        "_priority",
        "_relay_bypassed_until",
        "_unresponsive_until",
        "answered_at",
        "background",
        "cluster",
        "is_reachable",
        "last_fetched_ts",
        "latest_ts",
        "local_node",
        "min_start_ts",
        "nearest_node",
        "now",
        "own_ts",
        "raises_internal_errors",
        "range_cache",
        "rng",
        "sick_until",
        "timestamp_relay",
    )

    def __init__(self, range_cache: RangeCache, rng: Callable[[], float], now: Callable[[], float]) -> None:
        self.range_cache = range_cache
        self.rng = rng
        self.min_start_ts = 0
        self.now = now
        self._backoff = Backoff(rng, now)
        self.cluster = b""
        self.local_node = 0
        self.raises_internal_errors = True
        self.background: Background | None = None
        self.latest_ts = 0
        self.own_ts = 0
        self._priority = 0  # the last result of `new_priority`
        self.last_fetched_ts = 0  # the highest one in any batch from the oracle; `latest_ts` sees only the first
        self._latest_ts_at = -inf  # when `latest_ts` last rose
        self._unresponsive_until: dict[int, float] = {}  # node -> time until which it is tried last
        self.answered_at: dict[int, float] = {}
        self.nearest_node: Callable[[Sequence[int]], int] = _no_nearest
        self.sick_until: dict[int, float] = {}  # node -> time until which it gets no follower reads
        self.timestamp_relay = 0
        self.is_reachable: Callable[[int], bool] = lambda node: True
        self._relay_bypassed_until = -inf
        self._pd_failed_at = -inf
        self._next_node_lookup_at = -inf

    def observe_timestamp(self, timestamp: int) -> None:
        """Record a timestamp from a reply. Every timestamp that is allocated later is larger."""
        if timestamp > self.latest_ts:
            self.latest_ts = timestamp
            self._latest_ts_at = self.now()

    def new_priority(self) -> int:
        """Return a priority for a transaction that has no timestamp yet. No other transaction has it.

        It counts in the logical part of `own_ts`, which is zero in every `start_ts` and which no other client uses. The
        count repeats only after more transactions without a snapshot than a node lets wait.
        """
        count = max(self._priority - self.own_ts, 0)
        self._priority = self.own_ts + count % (LOGICAL_MAX - 1) + 1
        return self._priority

    def observe_batch(self, first_ts: int, count: int) -> None:
        """Record `count` timestamps from the oracle."""
        self.observe_timestamp(first_ts)
        self.last_fetched_ts = max(self.last_fetched_ts, first_ts + (count - 1) * TIMESTAMP_STEP)

    @property
    def is_timestamp_stale(self) -> bool:
        """Whether `latest_ts` is old. A search for versions from that timestamp on may then have to visit many."""
        return self.now() - self._latest_ts_at > TIMESTAMP_STALE_SECONDS

    @property
    def is_pd_silent(self) -> bool:
        """Whether the placement driver has recently left a lookup unanswered."""
        return self.now() - self._pd_failed_at < 2 * PD_BYPASS_SECONDS

    def unresponsive_nodes(self) -> set[int]:
        """Return the nodes to try last."""
        if not self._unresponsive_until:
            return set()
        now = self.now()
        self._unresponsive_until = {node: until for node, until in self._unresponsive_until.items() if until > now}
        return {node for node in self._unresponsive_until if not self._is_answering(node)}

    def on_silence(self, coroutines: CoroutineRunner, node: int) -> None:
        """Turn away from a node whose connection has become suspect, unless there is no other.

        The requests in flight to it are given up. One that was sent late in the silence, such as a new leader's for its
        first timestamp, thus has no timeout of its own to wait out.
        """
        if node and len(self.range_cache.nodes()) > 1:
            self._unresponsive_until[node] = self.now() + UNRESPONSIVE_SECONDS
            self.range_cache.evict_leader(node)
            coroutines.on_silence(node, _is_impatient)

    def _record_success(self, group_id: int, node: int) -> None:
        self._unresponsive_until.pop(node, None)
        self._backoff.end_outage(group_id)
        if group_id == PD_GROUP_ID:
            self._pd_failed_at = -inf
        if node != LOCAL_NODE and self.range_cache.leaders.get(group_id) != node:
            self.range_cache.set_leader(group_id, node)

    def _is_answering(self, node: int) -> bool:
        return self.now() - self.answered_at.get(node, -inf) < ANSWERING_SECONDS

    def _is_slow_leader(self, group_id: int, node: int, earlier_timeouts: int = 0) -> bool:
        """Return whether a request that has timed out should go to the same node again."""
        return not earlier_timeouts and self.range_cache.leaders.get(group_id) == node and self._is_answering(node)

    def _record_timeout(self, group_id: int, node: int) -> None:
        """Forget the routes to a node, unless it answers other requests."""
        if self._is_answering(node):
            return
        self._unresponsive_until[node] = self.now() + UNRESPONSIVE_SECONDS
        if self.range_cache.leaders.get(group_id) == node:
            self.range_cache.evict_leader(node)

    def record_failure(self, descriptor: RangeDescriptor, node: int, reply: Any) -> None:
        """Update the cache after a failed attempt that the caller sent itself."""
        group_id = descriptor.group_id
        if reply is None and self._is_answering(node):
            return
        if reply is None:
            self._record_timeout(group_id, node)
        if reply is None or type(reply) is GroupNotFound:
            others = [each.node for each in descriptor.replicas if each.node != node]
            self.range_cache.set_leader(group_id, others[int(self.rng() * len(others))] if others else 0)
        elif type(reply) is NotLeader:
            self._update_leader(group_id, node, reply)
        elif type(reply) is EpochNotMatch:
            self.range_cache.update(reply.descriptors)
        elif type(reply) in REJECTIONS:
            self._on_rejected(reply)

    def _on_rejected(self, reply: Denied | Unsupported) -> None:
        if self.raises_internal_errors or not (isinstance(reply, Denied) and reply.is_internal):
            raise reply.error()

    # -- ranges ----------------------------------------------------------------------------------------------------

    def call(
        self,
        key: bytes,
        message: Any,
        timeout: float,
        *,
        result: SendResult | None = None,
        follow_range_change: bool = True,
        newer_than_version: int = 0,
        rpc_timeout: float = RPC_TIMEOUT_SECONDS,
    ) -> Coro[SendResult]:
        """Send a request to the leader of the range that contains `key`, retrying until it answers or time runs out.

        If `follow_range_change` is False, stop with MOVED when the range version differs from that of the first
        attempt, because the request's keys may then lie in several ranges. Attempts are sent only under range versions
        above `newer_than_version` (rule M4). Pass `result` to continue the attempt count of an earlier call.
        """
        result = result or SendResult()
        result.reply = result.failure = None
        deadline, leaders = self.now() + timeout, self.range_cache.leaders
        retry = RetryState(self.rng, rpc_timeout, self.unresponsive_nodes() if self._unresponsive_until else set())
        while True:
            descriptor = self.range_cache.find(key)
            if descriptor is None or descriptor.range_version <= newer_than_version:
                descriptor = yield from self.locate(key, deadline - self.now())
            remaining = deadline - self.now()
            if remaining <= 0 or result.failure is not None:
                return result
            if descriptor is None or descriptor.range_version <= newer_than_version:
                yield self._backoff.sleep(retry, deadline)
                continue
            if not follow_range_change and result.range_version and descriptor.range_version != result.range_version:
                return result.with_reply(MOVED)
            leader = leaders.get(descriptor.group_id, 0)
            node = leader if leader and leader not in retry.unresponsive else _next_replica(descriptor, leader, retry)
            result.range_version = max(result.range_version, descriptor.range_version)
            result.ambiguous += 1
            wait = min(retry.timeout, remaining)
            reply = yield Send(node, descriptor.group_id, descriptor.range_version, message, wait)
            result.ambiguous -= reply is not None
            if reply is not None and type(reply) not in ROUTING_ERRORS:
                if node != leaders.get(descriptor.group_id) or self._unresponsive_until or self._backoff.outages:
                    self._record_success(descriptor.group_id, node)
                result.reply = reply
                return result
            deadline += self._stall_seconds(deadline - remaining + wait)
            if (yield from self._handle_routing_error(result, retry, key, descriptor, node, reply)):
                yield self._backoff.sleep(retry, deadline, _leaderless_group(descriptor.group_id, reply))
            if not follow_range_change and type(reply) is EpochNotMatch:
                return result.with_reply(MOVED)

    def _stall_seconds(self, due: float) -> float:
        """Return for how long the process was suspended, given that a wait scheduled to end at `due` has just ended.

        No attempts were made during that time (a laptop may have been asleep), so the caller extends its deadline by
        it.
        """
        overrun = self.now() - due
        return overrun if overrun > PROCESS_STALL_SECONDS else 0.0

    def _handle_routing_error(
        self, result: SendResult, retry: RetryState, key: bytes, descriptor: RangeDescriptor, node: int, reply: Any
    ) -> Coro[bool]:
        """Update the cache after a timeout or routing error, and return whether to back off before retrying."""
        group_id, range_cache = descriptor.group_id, self.range_cache
        match reply:
            case None if self._is_slow_leader(group_id, node, retry.timeout_count):
                retry.extend_timeout()
            case None:
                self._record_timeout(group_id, node)
                if retry.record_timeout(node):
                    yield from self.locate(key, RPC_TIMEOUT_SECONDS)
                if self.is_pd_silent:
                    result.reason = result.reason or PD_SILENT_REASON
            case NotLeader():
                return (yield from self._follow_redirect(retry, key, group_id, node, reply))
            case GroupNotFound():
                range_cache.set_leader(group_id, 0)
                range_cache.evict(descriptor)
            case EpochNotMatch(descriptors):
                range_cache.update(descriptors)
                current = range_cache.find(key)
                if retry.record_redirect():
                    # after many splits, one lookup beats following each
                    yield from self.locate(key, RPC_TIMEOUT_SECONDS)
                elif current is not descriptor and retry.try_skip_delay():
                    return False
                range_cache.evict(descriptor)
            # The replica is behind, or the range is being merged, in which case the placement driver learns the new
            # route.
            case RangeNotReady():
                range_cache.set_leader(group_id, node)
                yield from self.locate(key, RPC_TIMEOUT_SECONDS)
            case Denied() | Unsupported():
                self._on_rejected(reply)
                result.failure = reply
                yield Sleep(FAILURE_PAUSE_SECONDS)
            case _:  # Busy: retry at the same node after a delay
                result.reason = reply.reason or "the leader of the range is overloaded"
                range_cache.set_leader(group_id, node)
        return True

    def _follow_redirect(self, retry: RetryState, key: bytes, group_id: int, node: int, reply: NotLeader) -> Coro[bool]:
        """Update the cached leader after `node` has redirected a request, and return whether to back off."""
        cached_leader = self.range_cache.leaders.get(group_id, 0)
        self._update_leader(group_id, node, reply)
        retry.record_hint(node, reply.node)
        if retry.record_redirect():
            self.range_cache.set_leader(group_id, 0)  # removed replicas may point to each other indefinitely
            yield from self.locate(key, RPC_TIMEOUT_SECONDS)
            return True
        return reply.node in (0, cached_leader, node) or not retry.try_skip_delay()

    def locate(self, key: bytes, timeout: float) -> Coro[RangeDescriptor | None]:
        """Look up and cache the key's range, at the placement driver or else the nodes. Returns None on timeout."""
        request = GetRoutes(key, LOOKUP_PREFETCH_RANGES, self.range_cache.localities_digest)
        reply = yield from self.call_pd_or(request, partial(self._locate_at_nodes, key), timeout)
        if type(reply) is RoutesResponse:
            self._update_routes(reply)
        elif type(reply) is not Done:
            return None
        return self.range_cache.find(key)

    def refresh_pd_nodes(self) -> Coro[None]:
        """Ask once for the placement driver's current members. A timeout leaves the cached leader unchanged."""
        node = self.range_cache.leaders.get(PD_GROUP_ID, LOCAL_NODE)
        request = GetRoutes(MIN_KEY, 1, self.range_cache.localities_digest)
        reply = yield Send(node, PD_GROUP_ID, 0, request, PD_REFRESH_TIMEOUT_SECONDS)
        if type(reply) is RoutesResponse:
            self._update_routes(reply)
        elif reply is not None:
            self._update_leader(PD_GROUP_ID, node, reply)

    def _update_routes(self, reply: RoutesResponse) -> None:
        range_cache = self.range_cache
        range_cache.update_addresses(reply.addresses + reply.pd_nodes, reply.incarnations)
        range_cache.update_localities(reply.localities, reply.localities_digest)
        range_cache.update_pd_nodes(reply.pd_nodes, reply.incarnations)
        range_cache.update(reply.descriptors)
        for descriptor, node in zip(reply.descriptors, reply.leaders, strict=False):
            if node and descriptor.group_id not in range_cache.leaders:
                range_cache.set_leader(descriptor.group_id, node)

    def batch_by_range[T](
        self, items: Sequence[T], key: Callable[[T], bytes], size: Callable[[T], int], size_max: int
    ) -> Coro[list[tuple[T, ...]]]:
        """Split `items`, which are sorted by key, into batches that each lie in one range and fit in `size_max`.

        An item forms its own batch if it is larger than that, or if its range cannot be looked up in time.
        """
        batches: list[tuple[T, ...]] = []
        first, capacity, end, deadline = 0, size_max, b"", self.now() + RPC_TIMEOUT_SECONDS_MAX
        for index, item in enumerate(items):
            item_key, item_size = key(item), size(item)
            if item_key >= end or capacity < item_size:
                if index > first:
                    batches.append(tuple(items[first:index]))
                first, capacity = index, size_max
                descriptor = self.range_cache.find(item_key)
                if descriptor is None:
                    descriptor = yield from self.locate(item_key, deadline - self.now())
                end = item_key + b"\x00" if descriptor is None else descriptor.end
            capacity -= item_size
        if items:
            batches.append(tuple(items[first:]))
        return batches

    def call_group(self, descriptor: RangeDescriptor, message: Any, timeout: float) -> Coro[Any]:
        """Send a request to the leader of exactly this group and range version. Returns None on timeout.

        `EpochNotMatch` is returned to the caller, because the request was meant for the range as described.
        """
        nodes = tuple(each.node for each in descriptor.replicas)
        return (
            yield from self._call_with_retry(descriptor.group_id, descriptor.range_version, nodes, message, timeout)
        )

    # -- outages of the placement driver -----------------------------------------------------------------------------

    def call_pd_or(self, query: Message, fallback: Callable[[float], Coro[bool]], timeout: float) -> Coro[object]:
        """Send a query like `call_pd`. While it goes unanswered, also try `fallback` with the remaining seconds.

        Returns Done if the fallback has succeeded.
        """
        deadline = self.now() + timeout
        turn_seconds = RPC_TIMEOUT_SECONDS
        while self.now() < deadline:
            if self.now() - self._pd_failed_at < PD_BYPASS_SECONDS and (yield from fallback(deadline - self.now())):
                return Done()
            turn_seconds = min(turn_seconds, deadline - self.now())
            due = self.now() + turn_seconds
            reply = yield from self.call_pd(query, turn_seconds)
            if reply is not None:
                return reply
            deadline += self._stall_seconds(due)
            if turn_seconds >= RPC_TIMEOUT_SECONDS / 2:  # The last moments before a deadline prove nothing.
                self._pd_failed_at = self.now()
            turn_seconds *= 2
        return None

    def ask_nodes(self, query: Message, accept: Callable[[object], bool], timeout: float) -> Coro[bool]:
        """Send a query to each known node once, in waves, until `accept` returns True. Returns whether it has.

        `accept` sees every reply of a wave, and may add nodes to the range cache. Unresponsive nodes come last. The
        order is otherwise random, so that a node with an outdated answer cannot hide the others for long.
        """
        deadline = self.now() + timeout
        asked: set[int] = set()
        while self.now() < deadline:
            nodes = [node for node in (LOCAL_NODE, *self.range_cache.nodes()) if node not in asked]
            if not nodes:
                break
            nodes = [node for node in nodes if self._unresponsive_until.get(node, -inf) <= self.now()] or nodes
            first = int(self.rng() * len(nodes))
            wave = (nodes[first:] + nodes[:first])[:NODES_PER_WAVE]
            asked.update(wave)
            seconds = min(RPC_TIMEOUT_SECONDS, deadline - self.now())
            replies = yield Gather(tuple([Send(node, PD_GROUP_ID, 0, query, seconds) for node in wave]))
            is_accepted = False
            for node, reply in zip(wave, replies, strict=True):
                if type(reply) is Denied:
                    self._on_rejected(reply)
                if reply is None:
                    self._unresponsive_until[node] = self.now() + UNRESPONSIVE_SECONDS
                elif accept(reply):
                    is_accepted = True
            if is_accepted:
                return True
        return False

    def reach_cluster(self, timeout: float) -> Coro[bool]:
        """Wait until the placement driver answers, or some range has a leader. Returns False on timeout."""
        find_leader = partial(self.ask_nodes, GetNodeRoutes(MIN_KEY), self._learn_any_leader)
        return (yield from self.call_pd_or(GET_ONE_TIMESTAMP, find_leader, timeout)) is not None

    def _locate_at_nodes(self, key: bytes, timeout: float) -> Coro[bool]:
        """Find a replica of the key's range (rule PD1). Concurrent callers take turns, and share the results."""
        deadline = self.now() + timeout
        while self.now() < min(self._next_node_lookup_at, deadline):
            yield Sleep(NODE_LOOKUP_PAUSE_SECONDS)
            if self.range_cache.find(key) is not None:
                return True
        self._next_node_lookup_at = self.now() + NODE_LOOKUP_PAUSE_SECONDS
        return (yield from self.ask_nodes(GetNodeRoutes(key), partial(self._learn_routes, key), deadline - self.now()))

    def _learn_routes(self, key: bytes, reply: object) -> bool:
        """Cache a node's routes, and return whether they cover the key."""
        if not isinstance(reply, RoutesResponse):
            return False
        if reply.incarnations:
            self.range_cache.learn_addresses(reply.addresses, reply.incarnations)
        else:
            self.range_cache.add_unknown_addresses(reply.addresses)
        self._update_routes(reply.replace(addresses=()))
        return any(each.start <= key < each.end for each in reply.descriptors)

    def _learn_any_leader(self, reply: object) -> bool:
        self._learn_routes(MIN_KEY, reply)
        return isinstance(reply, RoutesResponse) and any(reply.leaders)

    # -- placement driver --------------------------------------------------------------------------------------------

    def call_pd(self, message: Any, timeout: float, result: SendResult | None = None) -> Coro[Any]:
        """Send a request to the placement driver's leader.

        Returns None on timeout. Raises ValueError if the request exceeds a limit. `result` counts ambiguous attempts.
        """
        message.check()
        return (yield from self._call_with_retry(PD_GROUP_ID, 0, None, message, timeout, result))

    def call_pd_once(self, message: Message, timeout: float) -> Coro[object]:
        """Like `call_pd`, but return None as soon as an attempt may have been executed without a reply."""
        message.check()
        return (yield from self._call_with_retry(PD_GROUP_ID, 0, None, message, timeout, at_most_once=True))

    def get_timestamps(self, count: int = 1, timeout: float = RPC_TIMEOUT_SECONDS_MAX) -> Coro[int | None]:
        """Allocate `count` timestamps, `TIMESTAMP_STEP` apart, and return the first, or None on timeout.

        The request is sent after this call starts, so the timestamps are newer than anything that the caller has seen
        (rule O3).
        """
        message, range_cache = GET_ONE_TIMESTAMP if count == 1 else GetTimestamps(count), self.range_cache
        reply: Any = None
        if self.timestamp_relay and self._should_use_relay(count, timeout):
            reply = yield Send(self.timestamp_relay, PD_GROUP_ID, 0, RelayTimestamps(count), RELAY_TIMEOUT_SECONDS)
            if type(reply) is not TimestampsResponse:
                self._bypass_relay()
                timeout -= RELAY_TIMEOUT_SECONDS
                reply = None
        node = range_cache.leaders.get(PD_GROUP_ID, 0)
        if node and reply is None:  # fast path for a known leader, because every transaction passes here
            first_timeout = min(RPC_TIMEOUT_SECONDS, timeout)
            reply = yield Send(node, PD_GROUP_ID, 0, message, first_timeout)
            if type(reply) is not TimestampsResponse:
                if reply is not None or not self._is_slow_leader(PD_GROUP_ID, node):
                    self._update_leader(PD_GROUP_ID, node, reply)
                timeout -= first_timeout if reply is None else 0.0
        if type(reply) is not TimestampsResponse:
            reply = yield from self._call_with_retry(PD_GROUP_ID, 0, None, message, timeout)
        if type(reply) is not TimestampsResponse:
            return None
        if reply.min_start_ts > self.min_start_ts:
            self.min_start_ts = reply.min_start_ts
        first: int = reply.first
        self.observe_batch(first, count)
        return first

    def _should_use_relay(self, count: int, timeout: float) -> bool:
        """Return whether the relay is usable, and its failure would leave time to ask the oracle."""
        return (
            count <= RELAYED_TIMESTAMPS_MAX
            and timeout >= 2 * RELAY_TIMEOUT_SECONDS
            and self.now() >= self._relay_bypassed_until
            and self.is_reachable(self.timestamp_relay)
        )

    def _bypass_relay(self) -> None:
        self._relay_bypassed_until = self.now() + RELAY_BYPASS_SECONDS

    def _call_with_retry(
        self,
        group_id: int,
        range_version: int,
        nodes: tuple[int, ...] | None,
        message: Any,
        timeout: float,
        result: SendResult | None = None,
        at_most_once: bool = False,
    ) -> Coro[Any]:
        range_cache, deadline = self.range_cache, self.now() + timeout
        retry = RetryState(self.rng, RPC_TIMEOUT_SECONDS, self.unresponsive_nodes())
        while True:
            members = range_cache.pd_nodes if nodes is None else nodes
            hint = range_cache.leaders.get(group_id, 0)
            remaining = deadline - self.now()
            if remaining <= 0:
                return None
            # All cached members of the placement driver may be gone. Any other node, or a client's seed, may know the
            # current ones. LOCAL_NODE alone is not enough, because its information may be just as stale.
            fallback_nodes = range_cache.nodes if nodes is None and members else None
            node = retry.next_node(hint, members, fallback_nodes)
            rpc_timeout = remaining if at_most_once else retry.timeout
            reply = yield Send(node, group_id, range_version, message, min(rpc_timeout, remaining))
            deadline += self._stall_seconds(deadline - remaining + min(rpc_timeout, remaining))
            kind = type(reply)
            if reply is not None and (kind not in ROUTING_ERRORS or kind is EpochNotMatch):
                self._record_success(group_id, node)
                return reply
            if reply is None and at_most_once:
                return None
            if reply is None and result is not None:
                result.ambiguous += 1
            if reply is None and self._is_slow_leader(group_id, node, retry.timeout_count):
                retry.extend_timeout()
                continue
            if reply is None:
                retry.record_timeout(node)
            elif kind is NotLeader:
                retry.record_hint(node, reply.node)
            self._update_leader(group_id, node, reply)
            if kind is NotLeader and reply.node not in (0, hint, node) and retry.try_skip_delay():
                continue
            yield self._backoff.sleep(retry, deadline, _leaderless_group(group_id, reply))

    def _update_leader(self, group_id: int, node: int, reply: Any) -> None:
        """Update the cached leader after a timeout or routing error. Raises RequestRejected."""
        kind, range_cache = type(reply), self.range_cache
        if kind in REJECTIONS:
            self._on_rejected(reply)
        if reply is None:
            self._record_timeout(group_id, node)
        if kind is NotLeader:
            if reply.address:
                range_cache.learn_addresses(((reply.node, reply.address),), reply.incarnations)
            range_cache.set_leader(group_id, reply.node if reply.node != node else 0)
        elif reply is None or kind is GroupNotFound:
            range_cache.set_leader(group_id, 0)
