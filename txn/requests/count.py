"""The query that counts the keys of a span on the range that holds them.

A count follows rules R1 to R4 as a scan does, but its rows stay on the node. One step reads at most one page of them.
It skips the spans that earlier counts have covered, unless they were written since.
"""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import COUNT_EXCLUDED_KEYS_MAX
from argosy.txn.protocol.replies import BelowSafePoint, CountResponse
from argosy.txn.protocol.validation import are_valid_keys, are_valid_spans, require
from argosy.txn.requests.compute import check_writes
from argosy.txn.requests.shapes import ReadsSpan, SnapshotQuery
lazy from argosy.txn.evaluation.blocks import count_span, count_values
lazy from argosy.txn.evaluation.values import ValueScan


class CountRequest(ReadsSpan, SnapshotQuery, KeyedRequest, Message, frozen=True, tag=Tag.COUNT_REQUEST):
    """A count of the keys in [start, end) at `read_ts`. If that is 0, the serving node fetches a timestamp.

    The keys in `excluded` are not counted. A transaction lists its buffered writes there, and counts them itself.

    Replies: CountResponse, whose `resume_key` marks the end of the covered part, or BelowSafePoint.
    """

    start: bytes
    end: bytes
    excluded: tuple[bytes, ...]
    read_ts: int
    is_long: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(are_valid_spans(((self.start, self.end),)), "a count has an invalid start or end key")
        require(self.start < self.end, "a count's start key must be below its end key")
        require(self.read_ts >= 0, "a count has a negative timestamp")
        require(
            len(self.excluded) <= COUNT_EXCLUDED_KEYS_MAX and are_valid_keys(self.excluded),
            f"a count can exclude at most {COUNT_EXCLUDED_KEYS_MAX} valid keys",
        )

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Count on the leader, applying rules R1 to R4 to the covered part."""
        if (self.read_ts or request.ts) < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        response, scan = self._count(machine, request)
        wait = check_writes(machine, scan, self.start, response.resume_key or self.end, response.read_ts)
        return Answer(response) if wait is None else wait

    def read_applied(self, machine: RangeStateMachine, request: Request) -> CountResponse | None:
        """Count applied data only, for a follower read (rule R4). Returns None if an intent blocks the count."""
        response, scan = self._count(machine, request)
        return response if scan.intent is None else None

    def clip_to_range(self, machine: RangeStateMachine) -> tuple[bytes, bytes]:
        """Return the part of the span that lies in this range."""
        return self.start, min(self.end, machine.end)

    def _count(self, machine: RangeStateMachine, request: Request) -> tuple[CountResponse, "ValueScan"]:
        read_ts, last = self.read_ts or request.ts, min(self.end, machine.end)
        count, scan = count_span(machine, self.start, last, read_ts)
        covered_end = scan.resume_key or last
        excluded = sorted({key for key in self.excluded if self.start <= key < covered_end})
        if excluded and scan.intent is None:
            count -= count_values(machine, excluded, read_ts)
        request.keys_scanned = scan.keys_scanned + len(excluded)
        return CountResponse(read_ts, count, covered_end if covered_end < self.end else None), scan
