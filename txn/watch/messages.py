"""The requests and replies of watches (rules W2 and W6). None of them enters a Raft log."""

from collections.abc import Callable
from typing import Any, ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Answer, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import is_valid_bound
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.watch.limits import NODE_REQUESTS_MAX, POLL_ADDS_MAX, SUBSCRIPTION_ID_BYTES
lazy from argosy.txn.protocol.validation import require

# The commit timestamp, range key, value, previous value and transaction id. Rows sort by their first two fields.
ChangeRow = tuple[int, bytes, bytes | None, bytes | None, bytes]


class ChangesRequest(Message, frozen=True, tag=Tag.CHANGES_REQUEST):
    """A request for the versions above `after` in [first, end). It travels inside a `PollWatches`.

    [start, end) is the watched part of the range, and `first` is above `start` when an earlier reply covered only a
    part. The leader resolves up to `target` even if nothing has changed, and not beyond `ceiling` unless that is 0.

    Replies: ChangesResponse, BelowSafePoint, Denied, or a routing error.
    """

    group_id: UInt
    range_version: UInt
    start: bytes
    end: bytes
    first: bytes
    after: UInt
    target: UInt
    ceiling: UInt
    previous: bool
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(self.group_id > 0, "a watch request must name a range")
        valid = is_valid_bound(self.start) and is_valid_bound(self.end) and is_valid_bound(self.first)
        require(valid and self.start <= self.first < self.end, "a watch request has an invalid span")

    def key_access(self) -> KeyAccess:
        """Return the span."""
        return KeyAccess(spans=((self.start, self.end),))

    @property
    def longest_bound(self) -> bytes:
        """The longest of the three keys, whose `key_weight` stands for that of the request."""
        return max(self.start, self.end, self.first, key=len)


class ChangesResponse(Message, frozen=True, tag=Tag.CHANGES_RESPONSE):
    """All versions that [start, end) will ever have in (after, resolved], by timestamp and then by key."""

    start: bytes
    end: bytes
    after: int
    resolved: int
    changes: tuple[ChangeRow, ...]


WatchReply = (
    ChangesResponse | BelowSafePoint | NotLeader | GroupNotFound | EpochNotMatch | RangeNotReady | Busy | Denied
)


class PollWatches(ServiceRequest, Message, frozen=True, tag=Tag.POLL_WATCHES):
    """An edit of a subscription's waiting requests, and a wait for their answers (rule W6).

    The polls of a subscription are numbered from 0, and each ends the wait of the previous one. `add` holds requests
    with their ids. An answered request is removed without being listed in `remove`. Access control checks each added
    request by itself, so that one refusal does not end the other watches of a connection.

    Replies: PollResponse; Refused if the subscription has lapsed or has missed a poll; or Busy.
    """

    subscription: bytes
    sequence: UInt
    add: tuple[tuple[UInt, ChangesRequest], ...]
    remove: tuple[UInt, ...]
    permission: ClassVar[Permission] = "user"
    ends_on_silence: ClassVar[bool] = True

    def check(self) -> None:
        """Validate the fields."""
        require(len(self.subscription) == SUBSCRIPTION_ID_BYTES, "a poll has an invalid subscription id")
        require(len(self.add) <= POLL_ADDS_MAX and len(self.remove) <= NODE_REQUESTS_MAX, "a poll has too many edits")
        for _, request in self.add:
            request.check()


class PollResponse(Message, frozen=True, tag=Tag.POLL_RESPONSE):
    """The answers by request id, and the interval at which clients must move to a fresh timestamp (rule W7)."""

    answers: tuple[tuple[int, WatchReply], ...]
    progress_seconds: float
    holds_rows: ClassVar[bool] = True  # If the reply is dropped, the client starts a new subscription and asks again.


class FindLeader(RangeQuery, Message, frozen=True, tag=Tag.FIND_LEADER):
    """A query that reads nothing. Sending it through the router repairs the route to `key`. The reply is Done."""

    key: bytes
    permission: ClassVar[Permission] = "user"

    def check(self) -> None:
        """Validate the key."""
        require(is_valid_bound(self.key), "a leader lookup has an invalid key")

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the key is in [start, end)."""
        return start <= self.key < end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Confirm that this replica serves the key."""
        return Answer(Done())


class LeaderCall(RangeQuery):
    """A query that a node sends only to itself, so it has no encoding.

    It calls `evaluate` after the checks of every read: the lease or a ReadIndex round, and the range version.
    """

    __slots__ = ("_changes", "_evaluate")
    is_long: ClassVar[bool] = True

    def __init__(self, changes: ChangesRequest, evaluate: Callable[[RangeStateMachine, Request], Any]) -> None:
        self._changes, self._evaluate = changes, evaluate

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the watched span is in [start, end)."""
        return start <= self._changes.start and self._changes.end <= end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Evaluate the request."""
        return Answer(self._evaluate(machine, request))
