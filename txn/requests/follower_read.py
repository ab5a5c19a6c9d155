"""Reads that any replica may answer: what it asks of its leader, and what it then answers; class tags 163 and 164.

Owns `Nearby`, around a `Read` or `Scan`, and `Permission`, the question. Does not own who waits for what, nor the
argument for the index (node/replica/follower_reads.py), nor who is asked first (txn/client/replica_selector.py). Read next: node/replica/follower_reads.py.

A read at T of some keys needs R1 and R2 at the leader for these keys. A read of the past, of which many follow at the
same T, makes the whole range *quiet* at T instead: the leader's low-water mark rises to T, which costs nobody anything
where T is old, and every write that it has let in at or below T is applied before it permits. From the index that it
names on the replica answers all reads at or below T by itself: it needs no leader for them, and there may be none.
What was quiet stays so, whoever leads later (L2), but it is said of one span: after a split or merge it is asked anew.

R3 is the leader's: where an intent stands in the way the replica says "not yet", and the reader goes to the leader. R4
is the replica's own: its `safe` rises no earlier than its versions go.
"""

from collections.abc import Sequence
from typing import Any, ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.requests import FollowerReadRequest
from argosy.node.protocol.state_machine import Answer, GrantReadIndex, Request, StateMachine, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.messages import RangeNotReady
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.protocol.validation import are_non_negative, are_valid_keys, are_valid_spans, require
from argosy.txn.requests.read import ReadRequest, ScanRequest

POINT_KEYS_MAX = 16  # a read of more keys asks for the span from its first to its last: few bytes, and one floor


class FollowerQuery(FollowerReadRequest, RangeQuery, Message, frozen=True, tag=Tag.FOLLOWER_QUERY):
    """A query whose time is settled as for the leader's (0: the tick that its node takes), to any replica.

    `past`: others of the same time will follow, so the range is made quiet.
    -> what the query is answered; NotYet, NotLeader or StaleSpan where the leader has to be asked.
    """

    returns_rows: ClassVar[bool] = True
    query: ReadRequest | ScanRequest
    stale_read: bool

    def check(self) -> None:
        """Its limits, and the query's own."""
        self.query.check()
        require(self.query.read_ts > 0 or not self.stale_read, "the past is a stated time")

    @property
    def needs_timestamp(self) -> bool:  # type: ignore[override]
        """Does its node take the time?"""
        return self.query.needs_timestamp

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """As the query is."""
        return self.query.is_long

    def within(self, start: bytes, end: bytes) -> bool:
        """As the query says."""
        return self.query.within(start, end)

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """At the leader it is the query itself."""
        return self.query.read(machine, request, now)

    def try_answer(self, machine: StateMachine, request: Request, granted: "FollowerReadIndex | None") -> Any:
        """M1 and M3, then R4 at a replica that may; None where it has to ask first."""
        if not isinstance(machine, RangeStateMachine):
            return Refused("only ranges are read nearby")
        query, span = self.query, request.range_version
        if span != machine.range_version or machine.frozen_merge_id or not query.within(machine.start, machine.end):
            return machine.routing_error(span)
        read_ts = query.read_ts or request.ts
        if read_ts < machine.safe_point:
            return BelowSafePoint(machine.safe_point)
        if granted is not None:
            machine.raise_closed_ts(granted.closed_ts)
        elif read_ts > machine.closed_ts:
            return None
        reply = query.read_applied(machine, request)
        return RangeNotReady() if reply is None else reply

    def read_index_request(self, machine: RangeStateMachine, requests: Sequence[Request]) -> "FollowerReadIndex":
        """One question for all of them; where two ask for the same, the larger time counts for both."""
        keys: dict[bytes, int] = {}
        spans: dict[tuple[bytes, bytes], int] = {}
        closed_ts = 0
        for request in requests:
            message: FollowerQuery = request.message  # type: ignore[assignment]
            query, read_ts = message.query, message.query.read_ts or request.ts
            if message.stale_read:
                closed_ts = max(closed_ts, read_ts)
            elif isinstance(query, ScanRequest):
                span = query.clip_to_range(machine)
                spans[span] = max(read_ts, spans.get(span, 0))
            elif len(query.write_keys) > POINT_KEYS_MAX:
                span = (min(query.write_keys), max(query.write_keys) + b"\x00")
                spans[span] = max(read_ts, spans.get(span, 0))
            else:
                keys.update((key, max(read_ts, keys.get(key, 0))) for key in query.write_keys)
        return FollowerReadIndex(
            tuple(keys.items()), tuple((*span, read_ts) for span, read_ts in spans.items()), closed_ts
        )


class FollowerReadIndex(RangeQuery, Message, frozen=True, tag=Tag.FOLLOWER_READ_INDEX):
    """A replica asks: R1 and R2 for these keys and spans, each at its own time, and for the whole range at `quiet`.

    -> Permitted
    """

    write_keys: tuple[tuple[bytes, int], ...]
    spans: tuple[tuple[bytes, bytes, int], ...]
    closed_ts: int

    def check(self) -> None:
        """Its limits."""
        require(are_valid_keys([key for key, _ in self.write_keys]), "a permission's keys are wrong")
        require(are_valid_spans([(start, end) for start, end, _ in self.spans]), "a permission's spans are wrong")
        times = [
            self.closed_ts,
            *(read_ts for _, read_ts in self.write_keys),
            *(read_ts for _, _, read_ts in self.spans),
        ]
        require(are_non_negative(*times), "a permission's times are timestamps")

    def within(self, start: bytes, end: bytes) -> bool:
        """Is all that it asks for here?"""
        return all(start <= key < end for key, _ in self.write_keys) and all(
            start <= first < last <= end for first, last, _ in self.spans
        )

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait | GrantReadIndex:
        """R2 before R1: no writer that comes while it waits is one more to wait for."""
        leader_state = machine.active_leader_state
        leader_state.raise_low_water_mark(self.closed_ts)
        for key, read_ts in self.write_keys:
            leader_state.record_read(key, read_ts)
        for first, last, read_ts in self.spans:
            leader_state.record_span_read(first, last, read_ts)
        for first, last, read_ts in (*self.spans, (machine.start, machine.end, self.closed_ts)):
            blocked = leader_state.first_blocked_key(first, last, read_ts)
            if blocked is not None:
                return machine.wait_for_write(blocked)
        for key, read_ts in self.write_keys:
            if leader_state.is_blocked(key, read_ts):
                return machine.wait_for_write(key)
        return GrantReadIndex()
