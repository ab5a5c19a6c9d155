"""The commands that delete a batch of attached keys in the range that holds them (rule E12)."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from operator import itemgetter
from struct import pack
from typing import ClassVar, Final, NamedTuple

from argosy.node.base.codec import Message, UInt
from argosy.node.base.coroutine import Coro
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import (
    HEAD_FIRST_BYTE,
    HEAD_SUFFIX,
    Answer,
    ApplyResult,
    Proposal,
    Request,
    Wait,
)
from argosy.node.protocol.tags import Tag
from argosy.node.protocol.versions import LEASE_NAMES_VERSION
from argosy.ranges.base.keys import (
    ETCD_SPACE,
    INTENT_SUFFIX,
    VERSION_KIND,
    count_fitting,
    decode_key,
    encode_keys,
    version_suffix,
)
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import write_timeout
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.requests import RangeCommand
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.ranges.state.version_rows import TOMBSTONE
from argosy.txn.client.database import KvDatabase
from argosy.txn.evaluation.entry_bytes import TOO_MANY_BYTES
from argosy.txn.evaluation.intents import locked_result, refuse_timestamp
from argosy.txn.leases.records import LEASE_ID_MAX
from argosy.txn.protocol.config import LOCKED_WRITE_SECONDS
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.replies import StartTsTooOld, TimestampPushed
from argosy.txn.protocol.validation import are_valid_keys, require

BATCH_KEYS: Final = 500

# A range key, the version of its attachment row, and the lease of that row. With the lease 0, only the version counts.
Attachment = tuple[bytes, UInt, int]


class _Attached(NamedTuple):
    """The `row_head` of each attached key in ascending order, and a timestamp that none of their versions exceeds."""

    head_by_prefix: dict[bytes, bytes]
    newest_version: int


class AttachedCommand(RangeCommand):
    """The base class of commands on the ascending `attachments` of one range. Repeating one is harmless."""

    __slots__ = ()
    attachments: tuple[Attachment, ...]

    @property
    def keys(self) -> list[bytes]:
        """The range keys."""
        return list(map(itemgetter(0), self.attachments))

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return len(self.attachments)

    def check(self) -> None:
        """Validate the fields."""
        is_valid = 0 < len(self.attachments) <= BATCH_KEYS and are_valid_keys(self.keys, ascending=True)
        require(is_valid, f"a batch needs between 1 and {BATCH_KEYS} valid keys in ascending order")
        lease_ids = list(map(itemgetter(2), self.attachments))
        require(min(lease_ids) >= 0 and max(lease_ids) <= LEASE_ID_MAX, "a batch has an invalid lease id")

    def key_access(self) -> KeyAccess:
        """Return the keys as writes."""
        return KeyAccess(writes=[(key, None) for key in self.keys])

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all keys are in [start, end)."""
        return start <= self.attachments[0][0] and self.attachments[-1][0] < end

    def find_attached(self, mvcc: MvccStorage) -> _Attached | Intent:
        """Return the keys that are still attached, or an intent on whose outcome that depends."""
        head_by_prefix: dict[bytes, bytes] = {}
        newest_version = max(map(itemgetter(1), self.attachments))
        prefixes = encode_keys(self.keys)
        heads = mvcc.view.first_heads(prefixes)
        for (key, row_version, lease_id), prefix, head in zip(self.attachments, prefixes, heads, strict=True):
            if not head or (head[0] == VERSION_KIND and head[HEAD_FIRST_BYTE] == TOMBSTONE):
                continue
            if head[HEAD_SUFFIX] == version_suffix(row_version):
                head_by_prefix[prefix] = head
                continue
            version, named_id = mvcc.get_lease(prefix, TIMESTAMP_MAX)
            is_attached = 0 < version == row_version or 0 < named_id == lease_id
            intent = mvcc.get_intent(key) if head[HEAD_SUFFIX] == INTENT_SUFFIX else None
            if intent is not None and (is_attached or intent.start_ts <= row_version):
                return intent
            if is_attached:
                head_by_prefix[prefix] = head
                newest_version = max(newest_version, version)
        return _Attached(head_by_prefix, newest_version)


class DeleteAttached(AttachedCommand, Message, frozen=True, tag=Tag.DELETE_ATTACHED):
    """A command that deletes, at one timestamp, those keys that are attached when it is applied (rule E12).

    Replies: Done, or Locked, TimestampPushed or StartTsTooOld, after which the command can be sent again.
    """

    attachments: tuple[Attachment, ...]
    needs_timestamp: ClassVar[bool] = True
    only_deletes: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"
    since: ClassVar[int] = LEASE_NAMES_VERSION

    def check(self) -> None:
        """Validate the fields. A key of etcd needs a commit timestamp of its own (rule G1)."""
        AttachedCommand.check(self)
        require(self.attachments[-1][0] < ETCD_SPACE, "a batch cannot delete keys of etcd")

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Wait for the locks on attached keys, and choose a timestamp above all reads. Only `apply` needs the rows."""
        leader_state, keys = machine.active_leader_state, self.keys
        if request.ts <= machine.write_floor:
            return Answer(StartTsTooOld(request.ts))
        if (gate := leader_state.write_gate) is not None:
            attached = self.find_attached(machine.mvcc)
            if isinstance(attached, Intent):
                return machine.wait_for_intent(attached)
            deletes = [(decode_key(prefix), None) for prefix in attached.head_by_prefix]
            if deletes and (delay := gate.delay(deletes, 0, request.arrived_at, LOCKED_WRITE_SECONDS)):
                return delay
        commit_ts = request.ts
        for key in sorted({keys[0], *leader_state.keys_in_use(keys, request.ts, request.ts)}):
            commit_ts = leader_state.choose_commit_ts(key, commit_ts, request.ts, 0)
            if not commit_ts:
                return refuse_timestamp(machine, key)
        leader_state.register_writes(keys, commit_ts)
        return machine.propose(request, commit_ts)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Delete the keys that no write has detached."""
        if request_ts <= machine.min_start_ts:
            return ApplyResult(StartTsTooOld(request_ts))
        attached = self.find_attached(machine.mvcc)
        if isinstance(attached, Intent):
            return locked_result(machine, attached)
        if attached.newest_version >= commit_ts:
            return ApplyResult(TimestampPushed())
        if attached.head_by_prefix:
            machine.mvcc.put_tombstones(attached.head_by_prefix, commit_ts, pack(">QQ", request_ts, commit_ts))
        return ApplyResult(Done())

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight writes, and return the keys that have waiters."""
        return leader_state.release_writes(self.keys, commit_ts)


def send_batches(
    database: KvDatabase, kind: Callable[[tuple[Attachment, ...]], Message], attachments: Iterable[Attachment]
) -> Coro[None]:
    """Apply a command to distinct keys, one range after the other. Raises Unavailable."""
    router = database.router
    pending = sorted(attachments)
    keys_max = BATCH_KEYS
    deadline = router.now() + database.timeout
    while pending:
        first = pending[0][0]
        descriptor = router.range_cache.find(first) or (yield from router.locate(first, database.timeout))
        count = 1 if descriptor is None else min(bisect_left(pending, (descriptor.end,)), keys_max)
        count = count_fitting([each[0] for each in pending[:count]], keys_max)
        result = yield from router.call(
            first,
            kind(tuple(pending[:count])),
            deadline - router.now(),
            follow_range_change=False,
            rpc_timeout=write_timeout(count),
        )
        if type(result.reply) is Done:
            del pending[:count]
            deadline = router.now() + database.timeout
        elif (type(result.reply) is DiskFull or result.reply == TOO_MANY_BYTES) and count > 1:
            keys_max = count // 2
        elif result.reply is None or isinstance(result.reply, DiskFull | Refused) or router.now() >= deadline:
            raise Unavailable("a range did not accept a batch of a lease's keys in time; the cluster will try again")
