"""The deletion of the keys of expired leases by an open, at a cost that does not depend on their number (rule E14)."""

from collections.abc import Sequence
from functools import partial
from itertools import islice
from typing import ClassVar, Final

from argosy.node.base.codec import Message, UInt
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import ApplyResult, Proposal, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, COORDINATION_SPACE, MAX_KEY, MIN_KEY, SQL_SPACE, encode_key
from argosy.ranges.state.endings import ENDED_LEASES_MAX, Ending
from argosy.ranges.state.requests import RangeCommand, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.records import (
    CONVERTED,
    LEASE_ID_MAX,
    LEASES_PER_MESSAGE_MAX,
    attachment_span,
    cleanup_marker_key,
    record_key,
)
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.validation import require

# An open deletes up to this many keys one by one, which costs less than the survey of all ranges after an ending.
DELETED_AT_OPEN_MAX: Final = 1_000
KEYS_PER_CLEANUP: Final = 20  # The cleanup of a lease costs about as much as the deletion of this many keys.


class AddEnding(RangeWide, RangeCommand, Message, frozen=True, tag=Tag.ADD_ENDING):
    """A command that gives a range an ending, or extends the newest one to the attachment rows.

    No key of the leases may have been read or written at or above `ts`. Replies: Done or Refused.
    """

    ts: UInt
    covers_attachments: bool
    lease_ids: tuple[int, ...]
    allowed_when_disk_full: ClassVar[bool] = True  # It leads to free space.

    def check(self) -> None:
        """Validate the leases."""
        require(all(0 < each <= LEASE_ID_MAX for each in self.lease_ids), "an ending has an invalid lease id")

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal:
        """Keep all later writes above the ending."""
        machine.active_leader_state.raise_low_water_mark(self.ts)
        return machine.propose(request)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Add the ending. Until the next survey, any row of the range may be garbage."""
        mvcc = machine.mvcc
        ending = Ending(self.ts, self.covers_attachments, self.lease_ids)
        by_ts = {each.ts: each for each in sorted([*mvcc.endings, ending])}
        if sum([len(each.lease_ids) for each in by_ts.values()]) > ENDED_LEASES_MAX:
            return ApplyResult(Refused(f"range {machine.group_id} has too many ended leases"))
        mvcc.set_endings(list(by_ts.values()))
        mvcc.statistics.add_garbage(mvcc.statistics.summary().live_bytes, self.ts)
        mvcc.statistics.on_cleared()
        mvcc.forget_spans()
        machine.detach_observer()
        return ApplyResult(Done())


def is_worth_an_ending(machines: Sequence[RangeStateMachine], lease_ids: Sequence[int]) -> bool:
    """Return whether an ordinary cleanup of the leases would take too long for an open."""
    keys_left = DELETED_AT_OPEN_MAX - KEYS_PER_CLEANUP * len(lease_ids)
    for lease_id in lease_ids:
        start, end = [COORDINATION_SPACE + bound for bound in attachment_span(lease_id)]
        for machine in machines:
            first, last = max(start, machine.start), min(end, machine.end)
            if keys_left < 0:
                return True
            if first < last:
                rows = machine.mvcc.scan_keys(encode_key(first), encode_key(last))
                keys_left -= len(list(islice(rows, keys_left + 1)))
    return keys_left < 0


def end_leases(database: KvDatabase, machines: Sequence[RangeStateMachine], lease_ids: Sequence[int]) -> Coro[None]:
    """Delete the keys, then the attachment rows, and then the records of expired leases.

    `machines` are all ranges of a node without peers, which serves no caller yet. An ordinary cleanup can take over
    wherever this stops. Raises Unavailable.
    """
    with_keys = [each for each in machines if each.start < SQL_SPACE or each.end > COORDINATION_SPACE]
    with_attachments = [each for each in machines if each.start < CONVERTED and each.end > ATTACHMENT_PREFIX]
    range_versions = {each: each.range_version for each in machines}  # A split meanwhile must not go unnoticed.
    if {each.start for each in machines} ^ {each.end for each in machines} != {MIN_KEY, MAX_KEY}:
        raise Unavailable("a range has no leader yet")
    ts = yield from fresh_timestamp(database.router, database.timeout)
    for covers_attachments, receivers in (False, with_keys), (True, with_attachments):
        command = AddEnding(ts, covers_attachments, tuple(lease_ids))
        for machine in receivers:
            reply = yield Send(LOCAL_NODE, machine.group_id, range_versions[machine], command, database.timeout)
            if type(reply) is not Done:
                raise Unavailable(f"range {machine.group_id} did not accept the ending of expired leases")
    for offset in range(0, len(lease_ids), LEASES_PER_MESSAGE_MAX):
        yield from database.run(partial(_delete_records, lease_ids[offset : offset + LEASES_PER_MESSAGE_MAX]))


def _delete_records(lease_ids: Sequence[int], transaction: KvTransaction) -> Coro[None]:
    yield from ()
    transaction.write_many(dict.fromkeys([*map(record_key, lease_ids), *map(cleanup_marker_key, lease_ids)]))
