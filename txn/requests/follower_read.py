"""Follower reads: the query that any replica may serve, and the read index request that it sends to the leader.

For a current read, the leader waits for in-flight writes and updates its timestamp cache for the requested keys (rules
R1 and R2). It then names a log index, which the follower must apply before answering
(`node/replica/follower_reads.py`).

A stale read expects more reads at the same timestamp, so it closes that timestamp for the whole range. The leader
raises its low-water mark, which pushes no writer if the timestamp is old, and waits until all admitted writes at or
below it are applied. From the named index on, the follower serves all reads at or below the closed timestamp alone,
even if the range has no leader. A closed timestamp survives leader changes (rule L2), but must be requested again after
a split or merge.

Followers do not resolve intents (rule R3). They reply RangeNotReady, and the client goes to the leader. A follower
checks its own safe point (rule R4), which rises before any of its versions are removed.
"""

from collections.abc import Sequence
from typing import Any, ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.footprint import NO_FOOTPRINT, Footprint
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.requests import FollowerReadRequest
from argosy.node.protocol.state_machine import Answer, GrantReadIndex, Request, StateMachine, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import count_fitting
from argosy.ranges.base.messages import RangeNotReady
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.protocol.validation import are_non_negative, are_valid_keys, are_valid_spans, require
from argosy.txn.requests.compute import ComputeRequest
from argosy.txn.requests.count import CountRequest
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.shapes import WrappingQuery
from argosy.txn.requests.spans import ScanSpans
from argosy.txn.requests.versioned import VersionedRead, with_versions

# A read of more keys asks for the enclosing span instead, which takes fewer bytes and one timestamp cache entry.
POINT_KEYS_MAX = 16


class FollowerQuery(FollowerReadRequest, WrappingQuery, Message, frozen=True, tag=Tag.FOLLOWER_QUERY):
    """A point read or scan that any replica may serve. If its `read_ts` is 0, the serving node fetches a timestamp.

    `stale_read` announces more reads at the same timestamp, so the replica asks the leader to close it.

    Replies: those of the query, or RangeNotReady, NotLeader or EpochNotMatch if the client must ask the leader.
    """

    returns_rows: ClassVar[bool] = True
    query: ReadRequest | ScanRequest
    stale_read: bool
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields and the wrapped query."""
        self.query.check()
        require(self.query.read_ts > 0 or not self.stale_read, "a stale read must specify its timestamp")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Evaluate the wrapped query as an ordinary read on the leader."""
        return self.query.read(machine, request, now)

    def try_answer(self, machine: StateMachine, request: Request, granted: "FollowerReadIndex | None") -> Any:
        """Serve the query from applied data, or return None if the replica must first get a read index.

        The request is rejected if its range version is wrong or the range is frozen for a merge (rules M1 and M3).
        """
        if not isinstance(machine, RangeStateMachine):
            return Refused("follower reads are supported only on ranges")
        query, range_version = self.query, request.range_version
        if (
            range_version != machine.range_version
            or machine.frozen_merge_id
            or not query.within(machine.start, machine.end)
        ):
            return machine.routing_error(range_version)
        read_ts = query.read_ts or request.ts
        if read_ts < machine.read_floor:
            return BelowSafePoint(machine.read_floor)
        if granted is not None:
            machine.raise_closed_ts(granted.closed_ts)
        elif read_ts > machine.closed_ts:
            return None
        reply = query.read_applied(machine, request)
        return RangeNotReady() if reply is None else reply

    def read_index_request(self, machine: RangeStateMachine, requests: Sequence[Request]) -> "FollowerReadIndex":
        """Build one read index request for all waiting reads. A repeated key or span uses its highest timestamp."""
        keys: dict[bytes, int] = {}
        spans: dict[tuple[bytes, bytes], int] = {}
        closed_ts = 0
        for request in requests:
            message: FollowerQuery = request.message  # type: ignore[assignment]
            query, read_ts = message.query, message.query.read_ts or request.ts
            if message.stale_read:
                closed_ts = max(closed_ts, read_ts)
            elif isinstance(query, (ScanRequest, ScanSpans, CountRequest, ComputeRequest)):
                span = query.clip_to_range(machine)
                spans[span] = max(read_ts, spans.get(span, 0))
            elif len(query.keys) > count_fitting(query.keys, POINT_KEYS_MAX):
                span = (min(query.keys), max(query.keys) + b"\x00")
                spans[span] = max(read_ts, spans.get(span, 0))
            else:
                keys.update((key, max(read_ts, keys.get(key, 0))) for key in query.keys)
        return FollowerReadIndex(
            tuple(keys.items()), tuple((*span, read_ts) for span, read_ts in spans.items()), closed_ts
        )


class FollowerCount(FollowerQuery, Message, frozen=True, tag=Tag.FOLLOWER_COUNT):
    """A count that any replica may serve. It has its own tag because the field types of `FollowerQuery` are fixed."""

    returns_rows: ClassVar[bool] = False
    query: CountRequest  # type: ignore[assignment]


class FollowerCompute(FollowerQuery, Message, frozen=True, tag=Tag.FOLLOWER_COMPUTE):
    """A computation that any replica may serve. A follower answers after one slice."""

    query: ComputeRequest  # type: ignore[assignment]


class FollowerScanSpans(FollowerQuery, Message, frozen=True, tag=Tag.FOLLOWER_SCAN_SPANS):
    """A scan of many spans that any replica may serve."""

    query: ScanSpans  # type: ignore[assignment]


class FollowerVersionedRead(FollowerQuery, Message, frozen=True, tag=Tag.FOLLOWER_VERSIONED_READ):
    """A point read or scan that any replica may serve, and whose reply includes versions."""

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Evaluate the wrapped query as a versioned read on the leader."""
        return VersionedRead(self.query).read(machine, request, now)

    def try_answer(self, machine: StateMachine, request: Request, granted: "FollowerReadIndex | None") -> Any:
        """Serve the query like `FollowerQuery`, and add the versions."""
        return with_versions(machine, self.query, super().try_answer(machine, request, granted))


class FollowerReadIndex(RangeQuery, Message, frozen=True, tag=Tag.FOLLOWER_READ_INDEX):
    """A follower's request for a read index, after the leader has applied rules R1 and R2 on its behalf.

    Each key and span has its own read timestamp. `closed_ts` applies to the whole range. The reply is a read index
    grant.
    """

    keys: tuple[tuple[bytes, int], ...]
    spans: tuple[tuple[bytes, bytes, int], ...]
    closed_ts: int

    def check(self) -> None:
        """Validate the fields."""
        require(are_valid_keys([key for key, _ in self.keys]), "a read index request has invalid keys")
        require(
            are_valid_spans([(start, end) for start, end, _ in self.spans]), "a read index request has invalid spans"
        )
        timestamps = [
            self.closed_ts,
            *(read_ts for _, read_ts in self.keys),
            *(read_ts for _, _, read_ts in self.spans),
        ]
        require(are_non_negative(*timestamps), "a read index request has a negative timestamp")

    def key_access(self) -> KeyAccess:
        """Return the keys and spans, whose size the cluster version limits."""
        return KeyAccess([key for key, _ in self.keys], [(start, end) for start, end, _ in self.spans])

    def footprint(self) -> Footprint:
        """Return no rows, because the follower reads them."""
        return NO_FOOTPRINT

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all keys and spans are in [start, end)."""
        return all(start <= key < end for key, _ in self.keys) and all(
            start <= first < last <= end for first, last, _ in self.spans
        )

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait | GrantReadIndex:
        """Update the timestamp cache, wait for in-flight writes, and grant the read index.

        The cache is updated first (rule R2 before R1), so writes that arrive during the wait cannot prolong it.
        """
        leader_state = machine.active_leader_state
        leader_state.raise_low_water_mark(self.closed_ts)
        for key, read_ts in self.keys:
            leader_state.record_read(key, read_ts)
        for first, last, read_ts in self.spans:
            leader_state.record_span_read(first, last, read_ts)
        for first, last, read_ts in (*self.spans, (machine.start, machine.end, self.closed_ts)):
            blocked = leader_state.first_blocked_key(first, last, read_ts)
            if blocked is not None:
                return machine.wait_for_write(blocked)
        for key, read_ts in self.keys:
            if leader_state.is_blocked(key, read_ts):
                return machine.wait_for_write(key)
        return GrantReadIndex()
