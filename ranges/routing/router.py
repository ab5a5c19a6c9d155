"""From a key to the replica that leads its range, whatever has moved meanwhile.

Owns sending a message again: to the leader that a refusal names, to the next replica on silence, under a new span
version after a split; and the count of its copies, by which a caller knows what may still happen (F2, F3, M4).
The link delivers a copy at most once, so a copy with a definite reply is done for. Flows only; the fast path of a
caller with a known route is one `Send` of its own. Does not own what a reply means (txn/). Read next: txn/coordinator/intent_resolver.py.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, TypeVar

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import BUSY_SECONDS_MAX, LOCAL_NODE, Coro, Send
from argosy.node.protocol.messages import Busy, GroupNotFound, NotLeader
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import MIN_KEY
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse, TimestampsResponse
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX, Backoff, RetryState

RPC_TIMEOUT_SECONDS = 0.8  # for one copy, more behind many bytes; a dead leader costs no more before others are asked
# a wait that ends later than this has seen the whole process stand still
PROCESS_STALL_SECONDS = BUSY_SECONDS_MAX + 1.0
WRITES_PER_SECOND = 10_000  # of one message, at least
LOOKUP_PREFETCH_RANGES = 64  # descriptors asked for at once
UNRESPONSIVE_SECONDS = 10.0  # for which somebody who was silent is asked last, unless it answers
TIMESTAMP_STALE_SECONDS = 5.0  # without a timestamp that was told
PD_REFRESH_TIMEOUT_SECONDS = 3_600.0  # a plain client hears an answer with its next operation, whenever that is

T = TypeVar("T")

GET_ONE_TIMESTAMP = GetTimestamps(1)
MOVED = EpochNotMatch(())  # as a reply of `call`: the span version is no longer that of the first copy
# what a caller never sees, but for MOVED
ROUTING_ERRORS = frozenset((NotLeader, GroupNotFound, Busy, RangeNotReady, EpochNotMatch))


@dataclass(slots=True)
class SendResult:
    """What came of a message's copies.

    `reply` is the last one's answer, None if nobody answered in time. `open` counts the copies without a definite
    reply: each may be carried out at any later time. `span` is the largest span version that one was sent under.
    """

    reply: Any = None
    ambiguous: int = 0
    range_version: int = 0
    reason: str = ""  # why a leader took nothing, for people: a full disk, or too much to do


def _no_nearest(nodes: Sequence[int]) -> int:
    return 0


def _leaderless_group(group_id: int, reply: Any) -> int | None:
    """The group, if a copy has not met its leader."""
    return group_id if reply is None or type(reply) is NotLeader else None


def write_timeout(write_count: int) -> float:
    """For one copy with so many writes: another one, sent before they are done, is as much work again."""
    return RPC_TIMEOUT_SECONDS + write_count / WRITES_PER_SECOND


def unit_size(_: object) -> int:
    """The size of an item for `Router.group`, where they are only to be counted."""
    return 1


class Router:
    """Sends to whoever leads.

    1. Every copy that leaves is counted in its `Call` before it leaves.
    2. `told` is the largest timestamp that came back, whatever it was an answer to (C2a's `born`); it never falls.
    3. `near` says which of some nodes is the nearest, 0 if that is none of them; whoever knows sets it.
    4. A node that was silent once leads nothing until somebody names it, and is asked last until it answers, or for
       SILENT_SECONDS: it would cost as much for each range.
    """

    __slots__ = (
        "_backoff",
        "_latest_ts_at",
        "_unresponsive_until",
        "latest_ts",
        "nearest_node",
        "now",
        "range_cache",
        "rng",
    )

    def __init__(self, range_cache: RangeCache, rng: Callable[[], float], now: Callable[[], float]) -> None:
        self.range_cache = range_cache
        self.rng = rng
        self.now = now
        self._backoff = Backoff(rng, now)
        self.latest_ts = 0
        self._latest_ts_at = -inf  # when it last rose
        self._unresponsive_until: dict[int, float] = {}  # nodes, and until when they are asked last
        self.nearest_node: Callable[[Sequence[int]], int] = _no_nearest

    def observe_timestamp(self, timestamp: int) -> None:
        """A timestamp was told: everything handed out later is larger."""
        if timestamp > self.latest_ts:
            self.latest_ts = timestamp
            self._latest_ts_at = self.now()

    @property
    def is_timestamp_stale(self) -> bool:
        """Is `told` old? Whoever looks for a version of that time or later may find very many of a key."""
        return self.now() - self._latest_ts_at > TIMESTAMP_STALE_SECONDS

    def _new_retry_state(self, timeout: float = RPC_TIMEOUT_SECONDS) -> RetryState:
        return RetryState(
            self.rng, timeout, {node for node, deadline in self._unresponsive_until.items() if deadline > self.now()}
        )

    def _record_success(self, group_id: int, node: int) -> None:
        self._unresponsive_until.pop(node, None)
        self._backoff.end_outage(group_id)
        if node != LOCAL_NODE:
            self.range_cache.set_leader(group_id, node)

    def _record_timeout(self, group_id: int, node: int) -> None:
        self._unresponsive_until[node] = self.now() + UNRESPONSIVE_SECONDS
        if self.range_cache.leaders.get(group_id) == node:
            self.range_cache.evict_leader(node)

    def record_failure(self, descriptor: RangeDescriptor, node: int, reply: Any) -> None:
        """A copy that its caller sent by itself came to nothing there: the next one shall go elsewhere."""
        group_id = descriptor.group_id
        if reply is None:
            self._record_timeout(group_id, node)
        if reply is None or type(reply) is GroupNotFound:
            others = [each.node for each in descriptor.replicas if each.node != node]
            self.range_cache.set_leader(group_id, others[int(self.rng() * len(others))] if others else 0)
        elif type(reply) is NotLeader:
            self._update_leader(group_id, node, reply)
        elif type(reply) is EpochNotMatch:
            self.range_cache.update(reply.descriptors)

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
        """Send to the leader of the range that holds `key` until it is answered or `seconds` are over.

        `follow` False: it stops with MOVED where the span version is not that of the first copy: the message's keys may
        lie in several ranges. `above_span`: only under a larger one (M4). `call` goes on with an earlier call's count.
        """
        result = result or SendResult()
        result.reply = None
        deadline, retry = self.now() + timeout, self._new_retry_state(rpc_timeout)
        while True:
            descriptor = self.range_cache.find(key)
            if descriptor is None or descriptor.range_version <= newer_than_version:
                descriptor = yield from self.locate(key, deadline - self.now())
            remaining = deadline - self.now()
            if remaining <= 0:
                return result
            if descriptor is None or descriptor.range_version <= newer_than_version:
                yield self._backoff.sleep(retry, deadline)
                continue
            if not follow_range_change and result.range_version and descriptor.range_version != result.range_version:
                result.reply = MOVED
                return result
            node = self.range_cache.leaders.get(descriptor.group_id, 0)
            if not node or node in retry.unresponsive:
                node = retry.next_node(node, tuple([each.node for each in descriptor.replicas]))
            result.range_version = max(result.range_version, descriptor.range_version)
            result.ambiguous += 1
            reply = yield Send(
                node, descriptor.group_id, descriptor.range_version, message, min(retry.timeout, remaining)
            )
            deadline += self._stall_seconds(deadline - remaining + min(retry.timeout, remaining))
            if reply is not None:
                result.ambiguous -= 1
                if type(reply) not in ROUTING_ERRORS:
                    self._record_success(descriptor.group_id, node)
                    result.reply = reply
                    return result
            if (yield from self._handle_routing_error(result, retry, key, descriptor, node, reply)):
                yield self._backoff.sleep(retry, deadline, _leaderless_group(descriptor.group_id, reply))
            if not follow_range_change and type(reply) is EpochNotMatch:
                result.reply = MOVED
                return result

    def _stall_seconds(self, due: float) -> float:
        """For how long this process stood still, as with its machine's lid closed, if a wait until `due` ends now: then
        nobody was asked, so the time for an answer is longer by that."""
        late = self.now() - due
        return late if late > PROCESS_STALL_SECONDS else 0.0

    def _handle_routing_error(
        self, result: SendResult, retry: RetryState, key: bytes, descriptor: RangeDescriptor, node: int, reply: Any
    ) -> Coro[bool]:
        """Learn from a copy that was not answered, or sent on its way; whether to pause: the same may come again."""
        group_id, range_cache = descriptor.group_id, self.range_cache
        match reply:
            case None:
                self._record_timeout(group_id, node)
                if retry.record_timeout(node):
                    yield from self.locate(key, RPC_TIMEOUT_SECONDS)
            case NotLeader(_, other, _):
                known = range_cache.leaders.get(group_id, 0)
                self._update_leader(group_id, node, reply)
                if not other:  # It may be cut off from the leader, and would delay the next query as well.
                    retry.unresponsive.add(node)
                if retry.record_redirect():
                    range_cache.set_leader(group_id, 0)  # former replicas may name each other for ever
                    yield from self.locate(key, RPC_TIMEOUT_SECONDS)
                elif other and other not in (known, node) and retry.try_skip_delay():
                    return False
            case GroupNotFound():
                range_cache.set_leader(group_id, 0)
                range_cache.evict(descriptor)
            case EpochNotMatch(descriptors):
                range_cache.update(descriptors)
                found = range_cache.find(key)
                if retry.record_redirect():
                    yield from self.locate(key, RPC_TIMEOUT_SECONDS)  # it was split often: not one step for each
                elif found is not descriptor and retry.try_skip_delay():
                    return False
                range_cache.evict(descriptor)
            case RangeNotReady():  # it is behind, or its range ends in a merge: group 0 hears of that
                range_cache.set_leader(group_id, node)
                yield from self.locate(key, RPC_TIMEOUT_SECONDS)
            case _:  # Busy: the same one a little later
                result.reason = reply.reason or "the leader of the range has too much to do"
                range_cache.set_leader(group_id, node)
        return True

    def locate(self, key: bytes, timeout: float) -> Coro[RangeDescriptor | None]:
        """Ask group 0 where the key is; None if it does not say in time."""
        reply = yield from self.call_pd(GetRoutes(key, LOOKUP_PREFETCH_RANGES), timeout)
        if type(reply) is not RoutesResponse:
            return None
        self._update_routes(reply)
        return self.range_cache.find(key)

    def refresh_pd_nodes(self) -> Coro[None]:
        """Ask once where group 0 is by now. Silence says nothing of who leads."""
        node = self.range_cache.leaders.get(PD_GROUP_ID, LOCAL_NODE)
        reply = yield Send(node, PD_GROUP_ID, 0, GetRoutes(MIN_KEY, 1), PD_REFRESH_TIMEOUT_SECONDS)
        if type(reply) is RoutesResponse:
            self._update_routes(reply)
        elif reply is not None:
            self._update_leader(PD_GROUP_ID, node, reply)

    def _update_routes(self, reply: RoutesResponse) -> None:
        range_cache = self.range_cache
        range_cache.update_addresses(reply.addresses)
        range_cache.update_pd_nodes(reply.pd_nodes)
        range_cache.update(reply.descriptors)
        for descriptor, node in zip(reply.descriptors, reply.leaders, strict=False):
            if node and descriptor.group_id not in range_cache.leaders:
                range_cache.set_leader(descriptor.group_id, node)

    def batch_by_range(
        self, items: Sequence[T], key: Callable[[T], bytes], size: Callable[[T], int], size_max: int
    ) -> Coro[list[tuple[T, ...]]]:
        """Cut items that ascend by key into runs that lie in one range each and are at most so large.

        A single larger item is a run alone; so is one whose range nobody can tell in time.
        """
        batches: list[tuple[T, ...]] = []
        first, room, end, deadline = 0, size_max, b"", self.now() + RPC_TIMEOUT_SECONDS_MAX
        for index, item in enumerate(items):
            own, needs = key(item), size(item)
            if own >= end or room < needs:
                if index > first:
                    batches.append(tuple(items[first:index]))
                first, room = index, size_max
                found = self.range_cache.find(own)
                if found is None:
                    found = yield from self.locate(own, deadline - self.now())
                end = own + b"\x00" if found is None else found.end
            room -= needs
        if items:
            batches.append(tuple(items[first:]))
        return batches

    def call_group(self, descriptor: RangeDescriptor, message: Any, timeout: float) -> Coro[Any]:
        """Send to the leader of this very group, under this span version. None: nobody answered in time.

        A `StaleSpan` is handed back: the order was meant for what the group was.
        """
        nodes = tuple(each.node for each in descriptor.replicas)
        return (
            yield from self._call_with_retry(descriptor.group_id, descriptor.range_version, nodes, message, timeout)
        )

    # -- group 0 ---------------------------------------------------------------------------------------------------

    def call_pd(self, message: Any, timeout: float) -> Coro[Any]:
        """Send to group 0's leader; None if nobody answered in time. Raises ValueError for what breaks a limit."""
        message.check()
        return (yield from self._call_with_retry(PD_GROUP_ID, 0, None, message, timeout))

    def get_timestamps(self, count: int = 1, timeout: float = RPC_TIMEOUT_SECONDS_MAX) -> Coro[int | None]:
        """So many ticks, asked for now (O3): the first, the others follow by whole ticks; None if none came in time."""
        message, range_cache = GET_ONE_TIMESTAMP if count == 1 else GetTimestamps(count), self.range_cache
        reply, node = None, range_cache.leaders.get(PD_GROUP_ID, 0)
        if node:  # with a known leader one Send, no further layer: every transaction passes here
            first_timeout = min(RPC_TIMEOUT_SECONDS, timeout)
            reply = yield Send(node, PD_GROUP_ID, 0, message, first_timeout)
            if type(reply) is not TimestampsResponse:
                self._update_leader(PD_GROUP_ID, node, reply)
                timeout -= first_timeout if reply is None else 0.0
        if type(reply) is not TimestampsResponse:
            reply = yield from self._call_with_retry(PD_GROUP_ID, 0, None, message, timeout)
        if type(reply) is not TimestampsResponse:
            return None
        first: int = reply.first
        self.observe_timestamp(first)
        return first

    def _call_with_retry(
        self, group_id: int, range_version: int, nodes: tuple[int, ...] | None, message: Any, timeout: float
    ) -> Coro[Any]:
        range_cache, deadline = self.range_cache, self.now() + timeout
        retry = self._new_retry_state()
        while True:
            members = range_cache.pd_nodes if nodes is None else nodes
            hint = range_cache.leaders.get(group_id, 0)
            remaining = deadline - self.now()
            if remaining <= 0:
                return None
            # All known members of group 0 may be gone: any node, or a client's seed, may know those of today. The one
            # at hand may be as wrong as we are.
            fallback_nodes = range_cache.nodes if nodes is None and members else None
            node, rpc_timeout = retry.next_node(hint, members, fallback_nodes), retry.timeout
            reply = yield Send(node, group_id, range_version, message, min(rpc_timeout, remaining))
            deadline += self._stall_seconds(deadline - remaining + min(rpc_timeout, remaining))
            kind = type(reply)
            if reply is not None and (kind not in ROUTING_ERRORS or kind is EpochNotMatch):
                self._record_success(group_id, node)
                return reply
            if reply is None:
                retry.record_timeout(node)
            elif kind is NotLeader and not reply.node:
                retry.unresponsive.add(node)  # it knows nobody, or was not even reached
            self._update_leader(group_id, node, reply)
            if kind is NotLeader and reply.node and reply.node not in (hint, node) and retry.try_skip_delay():
                continue
            yield self._backoff.sleep(retry, deadline, _leaderless_group(group_id, reply))

    def _update_leader(self, group_id: int, node: int, reply: Any) -> None:
        """What a copy that was not answered, or sent on its way, says of who leads."""
        kind, range_cache = type(reply), self.range_cache
        if reply is None:
            self._record_timeout(group_id, node)
        if kind is NotLeader:
            if reply.address:
                range_cache.update_addresses(((reply.node, reply.address),))
            range_cache.set_leader(group_id, reply.node if reply.node != node else 0)
        elif reply is None or kind is GroupNotFound:
            range_cache.set_leader(group_id, 0)
