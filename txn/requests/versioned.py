"""Point reads and scans that also return the version of each key (rule K1), and scans without whole values."""

from bisect import bisect_left
from typing import Any, ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import SCAN_BYTES_MAX, SKIMMED_BYTES_PER_KEY
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import HEAD_BYTES_MAX, SKIMMED_BYTES_MAX
from argosy.txn.protocol.replies import KeyLeases, ReadResponse, ScanResponse, VersionedResponse
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.shapes import WrappingQuery
lazy from argosy.txn.protocol.validation import are_valid_keys, require

PROBE_BYTES_MAX = 64 << 10
PROBE_VALUE_BYTES = 4_096  # A value that was cut is longer than this.


class VersionedRead(WrappingQuery, KeyedRequest, Message, frozen=True, tag=Tag.VERSIONED_READ):
    """A point read or scan whose reply includes versions. The wrapped query applies rules R1 to R4.

    Replies: VersionedResponse or BelowSafePoint.
    """

    query: ReadRequest | ScanRequest
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the wrapped query."""
        self.query.check()

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the bounds of the wrapped query."""
        return self.query.key_bounds()

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Evaluate the wrapped query, and look up the stored versions in the same step."""
        query = self.query
        if type(query) is ScanRequest:
            return _scan_with_versions(machine, request, query, min(query.bytes_max, SCAN_BYTES_MAX))
        outcome = query.read(machine, request, now)
        return Answer(with_versions(machine, query, outcome.reply)) if isinstance(outcome, Answer) else outcome


class ScanHeads(VersionedRead, Message, frozen=True, tag=Tag.SCAN_HEADS):
    """A scan on the leader whose reply has only the first `head_bytes` of each value, with its version and its size.

    The scan's own `bytes_max` is ignored. Replies: VersionedResponse or BelowSafePoint.
    """

    query: ScanRequest
    head_bytes: int

    def check(self) -> None:
        """Validate the fields and the wrapped scan."""
        self.query.check()
        require(0 <= self.head_bytes <= HEAD_BYTES_MAX, f"the head of a value has 0 to {HEAD_BYTES_MAX} bytes")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Evaluate the scan, and cut its values."""
        outcome = _scan_with_versions(machine, request, self.query, SKIMMED_BYTES_MAX)
        if not isinstance(outcome, Answer) or type(outcome.reply) is not VersionedResponse:
            return outcome
        page, length = outcome.reply.response, self.head_bytes
        assert type(page) is ScanResponse, "the wrapped query is a scan"
        sizes = tuple([len(value) for _, value in page.rows])
        request.keys_scanned += sum(sizes) // SKIMMED_BYTES_PER_KEY
        heads = page.replace(rows=tuple([(key, value[:length]) for key, value in page.rows]))
        return Answer(VersionedResponse(heads, outcome.reply.versions, sizes))


class ProbeScan(VersionedRead, Message, frozen=True, tag=Tag.PROBE_SCAN):
    """A scan on the leader that costs little whatever it finds, because its page may not be needed.

    Replies: ScanResponse, or VersionedResponse if it `is_versioned`; Refused at a large value; or BelowSafePoint.
    """

    query: ScanRequest
    is_versioned: bool

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Evaluate the scan, and read only the start of a large value."""
        versions: list[int] | None = [] if self.is_versioned else None
        outcome = self.query.evaluate(machine, request, PROBE_BYTES_MAX, versions, cut=True)
        if not isinstance(outcome, Answer) or type(outcome.reply) is not ScanResponse:
            return outcome
        if not has_small_values(outcome.reply.rows):
            return Answer(Refused("the page has a large value; send an ordinary scan"))
        return outcome if versions is None else Answer(VersionedResponse(outcome.reply, tuple(versions)))


def has_small_values(rows: tuple[tuple[bytes, bytes], ...]) -> bool:
    """Return whether a probe can return these rows."""
    return all(len(value) < PROBE_VALUE_BYTES for _, value in rows)


class ReadLeases(WrappingQuery, Message, frozen=True, tag=Tag.READ_LEASES):
    """A read on the leader of the versions and leases of ascending keys, as far as they are in the first one's range.

    Replies: KeyLeases or BelowSafePoint.
    """

    query: ReadRequest
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the wrapped query."""
        self.query.check()
        require(are_valid_keys(self.query.keys, ascending=True), "a read of leases needs its keys in ascending order")

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the first key is in [start, end)."""
        return start <= self.query.keys[0] < end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Evaluate the wrapped query, and replace its values in the same step."""
        keys = self.query.keys[: bisect_left(self.query.keys, machine.end)]
        outcome = self.query.replace(keys=keys).read(machine, request, now)
        if not isinstance(outcome, Answer) or type(outcome.reply) is not ReadResponse:
            return outcome
        read_ts = outcome.reply.read_ts
        found = [machine.mvcc.visible_lease(encode_key(key), read_ts) for key in keys[: len(outcome.reply.values)]]
        return Answer(KeyLeases(read_ts, tuple(found)))


def _scan_with_versions(
    machine: RangeStateMachine, request: Request, scan: ScanRequest, bytes_max: int
) -> Answer | Wait:
    versions: list[int] = []
    outcome = scan.evaluate(machine, request, bytes_max, versions)
    if isinstance(outcome, Answer) and type(outcome.reply) is ScanResponse:
        return Answer(VersionedResponse(outcome.reply, tuple(versions)))
    return outcome


def with_versions(machine: Any, query: Any, reply: Any) -> Any:
    """Add the versions to a query's successful reply. Any other reply is returned unchanged."""
    if type(reply) is ReadResponse:
        keys = query.keys[: len(reply.values)]
    elif type(reply) is ScanResponse:
        keys = [key for key, _ in reply.rows]
    else:
        return reply
    versions = [machine.mvcc.visible_version(encode_key(key), reply.read_ts or TIMESTAMP_MAX) for key in keys]
    return VersionedResponse(reply, tuple(versions))
