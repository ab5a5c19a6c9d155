"""Autocommit puts and deletes (rule C2a), and the batch in which those of one step share a log entry."""

from collections.abc import Iterator, Sequence
from typing import ClassVar

from argosy.node.base.codec import Message, encode
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import KEY_BYTES_MAX, TXN_ID_BYTES, VALUE_BYTES_MAX
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation.put import admit_put, apply_put, apply_puts
from argosy.txn.protocol.replies import Committed, StartTsTooOld
from argosy.txn.requests.shapes import KeyWrite
lazy from argosy.node.base.footprint import Footprint


class Put(KeyWrite, Message, frozen=True, tag=Tag.PUT):
    """An autocommit put, or a delete if `value` is None (rule C2a).

    The leader's node fetches a timestamp for each attempt, which serves as start_ts and min_commit_ts. `created_ts` is
    the latest timestamp that the client knew when it generated the id, and is the same in every attempt.

    Replies: Committed, TxnAborted, Locked, TimestampPushed or StartTsTooOld.
    """

    txn_id: bytes
    created_ts: int
    key: bytes
    value: bytes | None
    # A client usually sends its next put right after the reply (node/replica/proposal_batch.py).
    expects_followup: ClassVar[bool] = True
    needs_timestamp: ClassVar[bool] = True
    row_count: ClassVar[int] = 1
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        key, value = self.key, self.value
        # The checks are inlined because every put passes through here.
        if (
            len(self.txn_id) != TXN_ID_BYTES
            or self.created_ts < 0
            or not 0 < len(key) <= KEY_BYTES_MAX + 1
            or (value is not None and len(value) > VALUE_BYTES_MAX)
        ):
            raise ValueError(
                "a put needs a 16-byte id, a non-negative created_ts, and a key and value within the size limits"
            )

    def key_access(self) -> KeyAccess:
        """Return the write."""
        return KeyAccess((), (), ((self.key, self.value),))

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return self.value is None

    @property
    def allowed_when_disk_full(self) -> bool:  # type: ignore[override]
        """Whether it is never refused: garbage collection records its progress in the system key space."""
        return self.key.startswith(SYSTEM_SPACE)

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Check the GC bound, wait for any intent, and choose the commit timestamp."""
        return admit_put(machine, request, now, self.created_ts, self.key, batch_puts)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Apply a put that has its own log entry. `PutBatch` applies batched puts."""
        return apply_put(machine, self.txn_id, self.created_ts, self.key, self.value, commit_ts, request_ts)


class PutBatch(Message, frozen=True, tag=Tag.PUT_BATCH):
    """The log entry for several autocommit puts of one step, stored column by column.

    The puts are applied independently and in order. This message appears only in the log, and is never sent as a
    request.
    """

    txn_ids: bytes
    created_timestamps: tuple[int, ...]
    key_commit_ts: tuple[int, ...]
    keys: tuple[bytes, ...]
    values: tuple[bytes | None, ...]
    expects_followup: ClassVar[bool] = True

    def footprint(self) -> Footprint:
        """Return the written keys."""
        return Footprint(self.keys)

    def within(self, start: bytes, end: bytes) -> bool:
        """Return True. The puts were admitted under the entry's range version, so their keys are in the range."""
        return True

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Apply each put. The reply lists each one's commit_ts, 0 if it is too old, or its error."""
        return apply_puts(machine, self.txn_ids, self.created_timestamps, self.key_commit_ts, self.keys, self.values)

    def split_results(self, applied: ApplyResult, batch: Sequence[Request]) -> Iterator[ApplyResult]:
        """Yield each put's result. If the whole entry was rejected (rule M1), all puts get that rejection."""
        replies, waits = applied.reply, applied.batch_waits
        if waits is None:
            yield from [applied] * len(batch)
            return
        for index, reply in enumerate(replies):
            if type(reply) is int:
                yield ApplyResult(Committed(reply) if reply else StartTsTooOld(batch[index].ts))
            else:
                yield ApplyResult(reply, wait=waits.get(index))

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight writes, and return the keys that have waiters."""
        return [
            key
            for key, write_ts in zip(self.keys, self.key_commit_ts, strict=True)
            if leader_state.release_write(key, write_ts)
        ]


def batch_puts(admitted: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, PutBatch]:
    """Combine admitted puts, and return the encoded log entry and its message."""
    puts: list[Put] = [request.message for _, request in admitted]  # type: ignore[misc]
    batch = PutBatch(
        b"".join([put.txn_id for put in puts]),
        tuple([put.created_ts for put in puts]),
        tuple([int.from_bytes(proposal.header[:8], "big") for proposal, _ in admitted]),
        tuple([put.key for put in puts]),
        tuple([put.value for put in puts]),
    )
    return pack_entry_header(admitted[0][1].range_version) + encode(batch), batch
