"""Point reads and scans that also return the version of each key (rule K1)."""

from typing import Any, ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import ReadResponse, ScanResponse, VersionedResponse
from argosy.txn.requests.read import ReadRequest, ScanRequest


class VersionedRead(RangeQuery, KeyedRequest, Message, frozen=True, tag=Tag.VERSIONED_READ):
    """A point read or scan whose reply includes versions. The wrapped query applies rules R1 to R4.

    Replies: VersionedResponse or BelowSafePoint.
    """

    query: ReadRequest | ScanRequest
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the wrapped query."""
        self.query.check()

    def key_access(self) -> KeyAccess:
        """Return the keys or the span of the wrapped query."""
        return self.query.key_access()

    @property
    def needs_timestamp(self) -> bool:  # type: ignore[override]
        """Whether the serving node must fetch the read timestamp."""
        return self.query.needs_timestamp

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Whether the wrapped query may visit many keys."""
        return self.query.is_long

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the wrapped query belongs to the range [start, end)."""
        return self.query.within(start, end)

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the bounds of the wrapped query."""
        return self.query.key_bounds()

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Evaluate the wrapped query on the leader, and look up the versions in the same step."""
        outcome = self.query.read(machine, request, now)
        return Answer(with_versions(machine, self.query, outcome.reply)) if isinstance(outcome, Answer) else outcome


def with_versions(machine: Any, query: Any, reply: Any) -> Any:
    """Add the versions to a query's successful reply. Any other reply is returned unchanged."""
    if type(reply) is ReadResponse:
        keys = query.keys[: len(reply.values)]
    elif type(reply) is ScanResponse:
        keys = [key for key, _ in reply.rows]
    else:
        return reply
    versions = [machine.mvcc.get_versioned(encode_key(key), reply.read_ts)[1] for key in keys]
    return VersionedResponse(reply, tuple(versions))
