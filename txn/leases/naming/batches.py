"""The commands that delete a batch of attached keys in the range that holds them (rule E12)."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from operator import itemgetter
from struct import pack
from typing import ClassVar, Final, NamedTuple

from argosy.node.base.codec import Message, UInt
from argosy.node.base.coroutine import Coro, Gather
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
from argosy.ranges.base.keys import (
    ETCD_SPACE,
    INTENT_SUFFIX,
    VERSION_KIND,
    decode_key,
    encode_keys,
    key_weight,
    version_suffix,
)
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.fanout import for_keys
from argosy.ranges.routing.router import MOVED, Router, write_timeout
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.requests import RangeCommand
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.ranges.state.version_rows import TOMBSTONE
from argosy.txn.client.database import KvDatabase
from argosy.txn.evaluation.admission import admit_attached_deletes
from argosy.txn.evaluation.entry_bytes import TOO_MANY_BYTES
from argosy.txn.evaluation.intents import locked_result
from argosy.txn.leases.records import LEASE_ID_MAX
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.replies import Locked, StartTsTooOld, TimestampPushed
from argosy.txn.protocol.validation import are_valid_keys, require

BATCH_KEYS: Final = 500

# A range key, the version of its attachment row, and the lease of that row. With the lease 0, only the version counts.
Attachment = tuple[bytes, UInt, int]
BatchKind = Callable[[tuple[Attachment, ...]], Message]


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

    def check(self) -> None:
        """Validate the fields. A key of etcd needs a commit timestamp of its own (rule G1)."""
        AttachedCommand.check(self)
        require(self.attachments[-1][0] < ETCD_SPACE, "a batch cannot delete keys of etcd")

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Wait for the locks on attached keys, and choose a timestamp above all reads. Only `apply` needs the rows."""
        leader_state, keys = machine.active_leader_state, self.keys
        found = _Attached({}, 0) if leader_state.write_gate is None else self.find_attached(machine.mvcc)
        attached = found if isinstance(found, Intent) else [decode_key(prefix) for prefix in found.head_by_prefix]
        commit_ts = admit_attached_deletes(machine, request, now, keys, attached)
        if not isinstance(commit_ts, int):
            return commit_ts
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


class LockedKeys(Message, frozen=True, tag=Tag.LOCKED_KEYS):
    """The keys of a batch that have a lock or an intent. Nothing was deleted."""

    keys: tuple[bytes, ...]


class TryDeleteAttached(DeleteAttached, Message, frozen=True, tag=Tag.TRY_DELETE_ATTACHED):
    """A DeleteAttached that is answered with LockedKeys instead of waiting for them."""

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Report all locked keys at once, except the detached ones, whose writers could starve the batch."""
        keys, gate = self.keys, machine.active_leader_state.write_gate
        heads = machine.mvcc.view.first_heads(encode_keys(keys))
        locked = {key for key, head in zip(keys, heads, strict=True) if head and head[HEAD_SUFFIX] == INTENT_SUFFIX}
        if gate is not None and gate.delay([(key, None) for key in keys], 0, request, 0.0):
            locked |= {key for key in keys if isinstance(gate.delay([(key, None)], 0, request, 0.0), Answer)}
        blocking = [each[0] for each in self.attachments if each[0] in locked and _may_be_attached(machine.mvcc, each)]
        return Answer(LockedKeys(tuple(blocking))) if blocking else DeleteAttached.admit(self, machine, request, now)


def _may_be_attached(mvcc: MvccStorage, attachment: Attachment) -> bool:
    attached = DeleteAttached((attachment,)).find_attached(mvcc)
    return isinstance(attached, Intent) or bool(attached.head_by_prefix)


def send_batches(database: KvDatabase, kind: BatchKind, attachments: Iterable[Attachment]) -> Coro[None]:
    """Apply a command to distinct keys. Raises Unavailable."""
    if (yield from BatchSender(database.router, database.timeout).send(kind, attachments)):
        raise Unavailable("a range did not accept a batch of a lease's keys in time; the cluster will try again")


class BatchSender:
    """The sender of one set of distinct keys to all their ranges at once. It tries each for about `timeout`."""

    def __init__(self, router: Router, timeout: float) -> None:
        self._router = router
        self._timeout = timeout
        self._deadlines: dict[bytes, float] = {}  # by the first key of a batch

    def send(self, kind: BatchKind, attachments: Iterable[Attachment]) -> Coro[set[bytes]]:
        """Apply a command, and return the keys to which it may not have been applied."""
        process = partial(self._send_batch, kind)
        failed = yield from for_keys(self._router, sorted(attachments), itemgetter(0), _weight, process, BATCH_KEYS)
        return set().union(*failed)

    def _send_batch(self, kind: BatchKind, batch: tuple[Attachment, ...]) -> Coro[set[bytes] | EpochNotMatch]:
        router, first = self._router, batch[0][0]
        deadline = self._deadlines.setdefault(first, router.now() + self._timeout)
        while router.now() < deadline:
            result = yield from router.call(
                first, kind(batch), self._timeout, follow_range_change=False, rpc_timeout=write_timeout(len(batch))
            )
            reply: object = result.reply
            if type(reply) is Done:
                return set()
            if reply is MOVED:
                return MOVED
            if type(reply) is LockedKeys:
                return (yield from self._send_apart(kind, batch, set(reply.keys), deadline))
            if type(reply) is Locked and kind is DeleteAttached and len(batch) > 1:
                return (yield from self._send_apart(kind, batch, {reply.intent.key}, deadline))
            if (type(reply) is DiskFull or reply == TOO_MANY_BYTES) and len(batch) > 1:
                half = len(batch) // 2
                if not (yield from self.send(kind, batch[:half])):
                    return (yield from self.send(kind, batch[half:]))
                break
            if reply is None or isinstance(reply, (DiskFull, Refused)):
                break
        return {key for key, _, _ in batch}

    def _send_apart(
        self, kind: BatchKind, batch: tuple[Attachment, ...], locked: set[bytes], deadline: float
    ) -> Coro[set[bytes]]:
        """Delete the other keys now. The locked ones wait, which also resolves the intents of a dead client."""
        self._deadlines.update({key: deadline for key, _, _ in batch})
        free = self.send(kind, [each for each in batch if each[0] not in locked])
        waiting = self.send(DeleteAttached, [each for each in batch if each[0] in locked])
        return set().union(*(yield from Gather((free, waiting))))


def _weight(attachment: Attachment) -> int:
    return key_weight(attachment[0])
