"""The commands and queries of TTL leases, and their replies (rules E1, E2, E4 and E8)."""

from collections.abc import Sequence
from math import inf
from struct import pack
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send, Sleep
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import encode_key
from argosy.ranges.routing.router import write_timeout
from argosy.ranges.state.requests import RangeCommand, RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine, entry_commit_ts
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation.admission import LEASE_EXPIRY, admit_key
from argosy.txn.evaluation.put import admit_put, apply_put
from argosy.txn.leases.checkpoints import checkpoints_in, store_checkpoint
from argosy.txn.leases.records import (
    LEASE_ID_MAX,
    LEASES_PER_MESSAGE_MAX,
    LEASES_PER_RANGE_MAX,
    LeaseRecord,
    is_valid_ttl_ms,
    record_range_key,
)
from argosy.txn.leases.table import CHECKPOINT_SECONDS, LeaseEntry, LeaseTable, stored_record, table_of
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.lease_names import is_window
from argosy.txn.protocol.replies import Committed
from argosy.txn.protocol.validation import is_valid_txn_id, require
from argosy.txn.requests.put import batch_puts

# The client that revokes a lease also cleans up. The leader waits this long, so that the two rarely conflict.
REVOKER_GRACE_SECONDS = 1.0
RESUME_RETRY_SECONDS = 0.1
LONG_TTL_SECONDS = 30.0  # In a cluster, only such a lease gets a checkpoint with its grant.


class LeaseIdInUse(BadInput):
    """The id that the caller chose for a new lease belongs to another lease."""


class LeaseGranted(Message, frozen=True, tag=Tag.LEASE_GRANTED):
    """The record is written. `rate_error` is the bound on the error of each clock's rate, ρ in rule E3."""

    rate_error: float


class LeaseExists(Message, frozen=True, tag=Tag.LEASE_EXISTS):
    """Another lease has the requested id. Nothing was written."""


class LeaseStatus(Message, frozen=True, tag=Tag.LEASE_STATUS):
    """The TTL of each requested lease in milliseconds, or 0 if it is not live.

    `remaining_ms` is the time until each deadline. It is empty after a renewal, when it would equal the TTL.
    """

    ttl_ms: tuple[int, ...]
    remaining_ms: tuple[int, ...]
    rate_error: float


def _require_valid_ids(lease_ids: Sequence[int]) -> None:
    require(
        0 < len(lease_ids) <= LEASES_PER_MESSAGE_MAX
        and lease_ids[0] > 0
        and lease_ids[-1] <= LEASE_ID_MAX
        and list(lease_ids) == sorted(set(lease_ids)),
        f"a request needs between 1 and {LEASES_PER_MESSAGE_MAX} valid lease ids in ascending order",
    )


def _are_within(lease_ids: Sequence[int], start: bytes, end: bytes) -> bool:
    return start <= record_range_key(lease_ids[0]) and record_range_key(lease_ids[-1]) < end


def _record_keys(lease_ids: Sequence[int]) -> list[bytes]:
    return [record_range_key(lease_id) for lease_id in lease_ids]


def _records_access(lease_ids: Sequence[int]) -> KeyAccess:
    return KeyAccess(writes=[(key, None) for key in _record_keys(lease_ids)])


def _active_table(machine: RangeStateMachine) -> LeaseTable:
    table = table_of(machine)
    assert table is not None, f"the leader of group {machine.group_id} holds lease records, but has no lease table"
    return table


class GrantLease(RangeCommand, Message, frozen=True, tag=Tag.GRANT_LEASE):
    """An autocommit put (rule C2a) of a live record, unless the id has one (rule E1).

    Replies: LeaseGranted, LeaseExists, Refused, or the rejections of `Put`.
    """

    txn_id: bytes
    created_ts: int
    lease_id: int
    ttl_ms: int
    needs_timestamp: ClassVar[bool] = True
    row_count: ClassVar[int] = 1
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(is_valid_txn_id(self.txn_id) and self.created_ts >= 0, "a grant has an invalid id or timestamp")
        require(is_valid_ttl_ms(self.ttl_ms), "a lease's TTL must be between 1 second and ten years")
        _require_valid_ids((self.lease_id,))

    def key_access(self) -> KeyAccess:
        """Return the record as a write."""
        return _records_access((self.lease_id,))

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the record is in [start, end)."""
        return _are_within((self.lease_id,), start, end)

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Admit the grant like a put, but in a log entry of its own, whose header may have a checkpoint."""
        table = _active_table(machine)
        if len(table.entries) >= LEASES_PER_RANGE_MAX:
            return Answer(Refused(f"too many leases (the limit is {LEASES_PER_RANGE_MAX}); let more keys share one"))
        outcome = admit_put(machine, request, now, self.created_ts, record_range_key(self.lease_id), batch_puts)
        if not isinstance(outcome, Proposal):
            return outcome
        is_worth_storing = self.ttl_ms >= LONG_TTL_SECONDS * 1000 or len(machine.configuration.voters) == 1
        if not is_worth_storing:
            return Proposal(outcome.header)
        reading = table.clocks.read()
        checkpoint = *reading, reading.ms_until(now + self.ttl_ms / 1000)
        return machine.propose(request, entry_commit_ts(outcome.header), checkpoint)

    def apply(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, extras: Sequence[int]) -> ApplyResult:
        """Write the record. A repeated attempt gets the same reply, and never revives the lease."""
        key, record = record_range_key(self.lease_id), LeaseRecord(False, self.ttl_ms)
        is_repeat = machine.mvcc.find_commit_ts(key, self.txn_id, self.created_ts) > 0
        if not is_repeat and stored_record(machine, self.lease_id)[0] is not None:
            return ApplyResult(LeaseExists())
        result = apply_put(machine, self.txn_id, self.created_ts, key, record.pack(), commit_ts, request_ts)
        if type(result.reply) is Committed and not is_repeat:
            store_checkpoint(machine, self.lease_id, checkpoints_in(extras)[0] if extras else None)
        table = table_of(machine)
        if type(result.reply) is not Committed or table is None:  # Only the leader's reply is ever sent.
            return result
        if not is_repeat:
            entry = table.add(self.lease_id, record)
            if extras:
                entry.on_stored(table.now(), -inf)
            table.counters.granted += 1
        return ApplyResult(LeaseGranted(table.rate_error))

    def release(self, leader_state: RangeLeaderState, commit_ts: int, extras: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight write, and return its key if it has waiters."""
        key = record_range_key(self.lease_id)
        return (key,) if leader_state.release_write(key, commit_ts) else ()


class _AtLeases:
    """A mixin for requests on several leases of one range. It must come first in the bases."""

    __slots__ = ()
    lease_ids: tuple[int, ...]

    def check(self) -> None:
        """Validate the fields."""
        _require_valid_ids(self.lease_ids)

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all records are in [start, end)."""
        return _are_within(self.lease_ids, start, end)


class KeepLeasesAlive(_AtLeases, RangeQuery, Message, frozen=True, tag=Tag.KEEP_LEASES_ALIVE):
    """A query that gives each live lease a full TTL from now on, usually without a log write (rule E2).

    If `renew` is false, it only reports the deadlines. The reply is LeaseStatus.
    """

    lease_ids: tuple[int, ...]
    renew: bool
    permission: ClassVar[Permission] = "keys"

    def key_access(self) -> KeyAccess:
        """Return the records, as writes if the leases are renewed."""
        return _records_access(self.lease_ids) if self.renew else KeyAccess(_record_keys(self.lease_ids))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Renew the leases, and answer once none of them has an in-flight write of its record or an old checkpoint.

        The renewal comes first, so that one lease that is being expired does not endanger the others.
        """
        table, in_flight = _active_table(machine), machine.active_leader_state.in_flight
        live = list(map(table.find_live, self.lease_ids))
        if self.renew:
            entries = {lease_id: entry for lease_id, entry in zip(self.lease_ids, live, strict=True) if entry}
            if held := _renew(table, entries, request.arrived_at, now):
                return Wait(("resume", held), _resume(table, held))
        if in_flight:
            for key in map(record_range_key, self.lease_ids):
                if key in in_flight:
                    return machine.wait_for_write(key)
        ttl_ms = tuple([0 if entry is None else entry.ttl_ms for entry in live])
        if self.renew:
            table.counters.renewed += len(ttl_ms) - ttl_ms.count(0)
            return Answer(LeaseStatus(ttl_ms, (), table.rate_error))
        remaining_ms = [0 if entry is None else max(0, int((entry.deadline - now) * 1000)) for entry in live]
        return Answer(LeaseStatus(ttl_ms, tuple(remaining_ms), table.rate_error))


class InspectWindows(KeepLeasesAlive, Message, frozen=True, tag=Tag.INSPECT_WINDOWS):
    """A query for the deadlines of window leases. Any user that reads a key may know its remaining time."""

    permission: ClassVar[Permission] = "user"

    def check(self) -> None:
        """Validate the fields."""
        _require_valid_ids(self.lease_ids)
        require(not self.renew and all(map(is_window, self.lease_ids)), "this query only inspects window leases")


class ExpireLeases(_AtLeases, RangeCommand, Message, frozen=True, tag=Tag.EXPIRE_LEASES):
    """A command that marks each lease as expired whose record is live and has the given version (rule E4).

    Unless `revoke` is set, leases whose deadline has not passed are left alone. The entry header holds a commit
    timestamp for each lease, or 0 for one that is left alone. The reply is Done in either case.
    """

    lease_ids: tuple[int, ...]
    versions: tuple[int, ...]
    revoke: bool
    needs_timestamp: ClassVar[bool] = True
    only_deletes: ClassVar[bool] = True  # It leads to free space, and a lock must be released on a full disk too.
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        _require_valid_ids(self.lease_ids)
        require(len(self.versions) == len(self.lease_ids), "an expiry needs one version for each lease")

    def key_access(self) -> KeyAccess:
        """Return the records as writes."""
        return _records_access(self.lease_ids)

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return len(self.lease_ids)

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Check the deadlines and register the in-flight writes in one step, so that no keep-alive comes between."""
        table, leader_state = _active_table(machine), machine.active_leader_state
        key_commit_ts = []
        for lease_id in self.lease_ids:
            entry, key = table.find(lease_id), record_range_key(lease_id)
            if entry is None or entry.expired or not (self.revoke or entry.deadline <= now):
                key_commit_ts.append(0)
                continue
            admitted = admit_key(machine, request, now, LEASE_EXPIRY, (key, None), request.ts)
            if isinstance(admitted, Wait):
                return admitted
            key_commit_ts.append(admitted if isinstance(admitted, int) else 0)
        if not any(key_commit_ts):
            return Answer(Done())
        for lease_id, commit_ts in zip(self.lease_ids, key_commit_ts, strict=True):
            if commit_ts:
                leader_state.register_write(record_range_key(lease_id), commit_ts)
        return machine.propose(request, 0, key_commit_ts)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Rewrite the records that are unchanged, unless garbage collection has passed the request (rule F4)."""
        if request_ts > machine.min_start_ts:
            for lease_id, version, write_ts in zip(self.lease_ids, self.versions, key_commit_ts, strict=True):
                if write_ts > version:
                    self._expire(machine, lease_id, version, write_ts)
        return ApplyResult(Done())

    def _expire(self, machine: RangeStateMachine, lease_id: int, version: int, commit_ts: int) -> None:
        key = record_range_key(lease_id)
        record, stored_version = stored_record(machine, lease_id)
        if record is None or record.expired or stored_version != version or machine.mvcc.get_intent(key) is not None:
            return
        store_checkpoint(machine, lease_id, None)
        expired = LeaseRecord(True, record.ttl_ms)
        txn_id = pack(">QQ", lease_id, commit_ts)  # Each expiry counts as a transaction of its own.
        machine.mvcc.put_version(encode_key(key), commit_ts, txn_id, expired.pack())
        table = table_of(machine)
        if table is None:
            return
        entry = table.add(lease_id, expired)
        if self.revoke:
            table.schedule(lease_id, entry, table.now() + REVOKER_GRACE_SECONDS)
            table.counters.revoked += 1
        else:
            table.counters.expired += 1

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight writes, and return the keys that have waiters."""
        writes = zip(map(record_range_key, self.lease_ids), key_commit_ts, strict=True)
        return [key for key, write_ts in writes if write_ts and leader_state.release_write(key, write_ts)]


class StoreDeadlines(_AtLeases, RangeCommand, Message, frozen=True, tag=Tag.STORE_DEADLINES):
    """A command that stores a checkpoint of each live lease (rule E8). The reply is Done.

    The entry header holds the checkpoints. A remaining time of 0 marks a lease that is left alone.
    """

    lease_ids: tuple[int, ...]
    allowed_when_disk_full: ClassVar[bool] = True  # Each lease has at most one small row.
    needs_low_water_mark: ClassVar[bool] = False  # It chooses no timestamp, so it works without the placement driver.

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Read the deadlines and hold back the keep-alives in one step."""
        table = _active_table(machine)
        reading = table.clocks.read()
        remaining_ms = []
        for entry in map(table.find, self.lease_ids):
            if entry is None or entry.expired or entry.is_storing:
                remaining_ms.append(0)
            else:
                entry.is_storing = True
                remaining_ms.append(reading.ms_until(entry.deadline))
        return machine.propose(request, 0, [*reading, *remaining_ms])

    def apply(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, extras: Sequence[int]) -> ApplyResult:
        """Store the checkpoints of the leases that are still live."""
        table = table_of(machine)
        for lease_id, checkpoint in zip(self.lease_ids, checkpoints_in(extras), strict=True):
            record = stored_record(machine, lease_id)[0]
            if not checkpoint.remaining_ms or record is None or record.expired:
                continue
            store_checkpoint(machine, lease_id, checkpoint)
            if table is not None and lease_id in table.entries:
                until = (checkpoint.reading.boot_ms + checkpoint.remaining_ms) / 1000
                table.entries[lease_id].on_stored(table.now(), until)
        return ApplyResult(Done())


class CheckpointLeases(_AtLeases, RangeCommand, Message, frozen=True, tag=Tag.CHECKPOINT_LEASES):
    """A command in old logs, whose checkpoints stayed in memory. Ignoring them only makes an expiry late."""

    lease_ids: tuple[int, ...]
    term: int

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Do nothing."""
        return Answer(Done())

    def apply(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, extras: Sequence[int]) -> ApplyResult:
        """Do nothing."""
        return ApplyResult(Done())


class ResumeLeases(_AtLeases, RangeCommand, Message, frozen=True, tag=Tag.RESUME_LEASES):
    """A command that erases the checkpoints of leases, so that they can be renewed (rule E8). The reply is Done."""

    lease_ids: tuple[int, ...]
    allowed_when_disk_full: ClassVar[bool] = True  # It adds no row.
    needs_low_water_mark: ClassVar[bool] = False  # It chooses no timestamp, so it works without the placement driver.

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal:
        """Propose the command."""
        return machine.propose(request)

    def apply(self, machine: RangeStateMachine, commit_ts: int, request_ts: int, extras: Sequence[int]) -> ApplyResult:
        """Erase the checkpoints."""
        table = table_of(machine)
        for lease_id in self.lease_ids:
            store_checkpoint(machine, lease_id, None)
            if table is not None and lease_id in table.entries:
                table.entries[lease_id].stored_until = inf
        return ApplyResult(Done())


def send_to(machine: RangeStateMachine, command: ExpireLeases | StoreDeadlines | ResumeLeases) -> Send:
    """Return the instruction that sends a command once to this replica."""
    return Send(LOCAL_NODE, machine.group_id, machine.range_version, command, write_timeout(len(command.lease_ids)))


def _renew(table: LeaseTable, entries: dict[int, LeaseEntry], arrived_at: float, now: float) -> tuple[int, ...]:
    """Move the deadlines, and return the leases whose checkpoints would end before what the reply promises."""
    held = []
    for lease_id, entry in entries.items():
        entry.deadline = now + entry.ttl_ms / 1000
        entry.checkpoint_at = now + CHECKPOINT_SECONDS
        if entry.checkpoint_at < entry.due_at:
            table.schedule(lease_id, entry, entry.next_event_at)
        if entry.is_storing or entry.stored_until < arrived_at + entry.ttl_ms / 1000:
            held.append(lease_id)
    return tuple(held)


def _resume(table: LeaseTable, lease_ids: tuple[int, ...]) -> Coro[None]:
    """Ask this leader once to replace the checkpoints. The waiting keep-alive is evaluated again afterwards."""
    command = StoreDeadlines(lease_ids) if table.clocks.is_alone() else ResumeLeases(lease_ids)
    if type((yield send_to(table.machine, command))) is not Done:
        yield Sleep(RESUME_RETRY_SECONDS)
