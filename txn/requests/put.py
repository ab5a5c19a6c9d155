"""One-shot puts (C2a): what a client sends, and how those of one step share a log entry.

Owns `Put` and `Puts`; class tags 128 and 143. Does not own what they do (txn/evaluation/put.py), the other commands
(txn/requests/write.py) nor how entries are shared (node/replica/proposal_batch.py). Read next: txn/evaluation/put.py.
"""

from collections.abc import Iterator, Sequence
from typing import ClassVar

from argosy.node.base.codec import Message, encode
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import TXN_ID_BYTES, VALUE_BYTES_MAX
from argosy.ranges.base.keys import SHORT_KEY_BYTES_MAX, SYSTEM_SPACE, is_valid_key
from argosy.ranges.state.requests import RangeCommand
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation import put as putting
from argosy.txn.protocol.replies import Committed, StartTsTooOld


class Put(RangeCommand, KeyedRequest, Message, frozen=True, tag=Tag.PUT):
    """One-shot put, or delete where `value` is None (C2a). S and A are the tick that its node takes for the copy.

    `born` is the largest tick that the client knew when it made the id, the same in every copy.
    -> Committed, IsAborted, Locked, Pushed or TooOld.
    """

    txn_id: bytes
    created_ts: int
    key: bytes
    value: bytes | None
    expects_followup: ClassVar[bool] = True  # who puts one after the other comes again (node/replica/proposal_batch.py)
    needs_timestamp: ClassVar[bool] = True
    row_count: ClassVar[int] = 1

    def check(self) -> None:
        """Its limits."""
        key, value = self.key, self.value
        # In the open, since every put passes here.
        if (
            len(self.txn_id) != TXN_ID_BYTES
            or self.created_ts < 0
            or not (0 < len(key) <= SHORT_KEY_BYTES_MAX or is_valid_key(key))
            or (value is not None and len(value) > VALUE_BYTES_MAX)
        ):
            raise ValueError("a put needs an id of 16 bytes, its born, and a key and value within their limits")

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return self.value is None

    @property
    def allowed_when_disk_full(self) -> bool:  # type: ignore[override]
        """Whether it is never refused: garbage collection records its progress in the system key space."""
        return self.key.startswith(SYSTEM_SPACE)

    def within(self, start: bytes, end: bytes) -> bool:
        """Is its key here?"""
        return start <= self.key < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Its key."""
        return self.key, self.key

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """F4 by `born`, C6, C_k."""
        return putting.admit_put(machine, request, self.created_ts, self.key, batch_puts)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Alone in its entry; else `Puts` does the same for all of them."""
        return putting.apply_put(machine, self.txn_id, self.created_ts, self.key, self.value, commit_ts, request_ts)

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Its key."""
        return (self.key,) if leader_state.release_write(self.key, commit_ts) else ()


class PutBatch(Message, frozen=True, tag=Tag.PUT_BATCH):
    """Several one-shot puts of one step, in the log: a column each of ids, borns, C, keys and values.

    They share an entry and nothing else: each is applied by itself, in order. Nobody sends this message.
    """

    txn_ids: bytes
    created_timestamps: tuple[int, ...]
    key_commit_ts: tuple[int, ...]
    write_keys: tuple[bytes, ...]
    values: tuple[bytes | None, ...]
    expects_followup: ClassVar[bool] = True

    def within(self, start: bytes, end: bytes) -> bool:
        """They were admitted under the entry's span version, so all of their keys are inside."""
        return True

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Each by itself. The reply holds for each the C at which it stands, 0 if it is too old, or why not."""
        return putting.apply_puts(
            machine, self.txn_ids, self.created_timestamps, self.key_commit_ts, self.write_keys, self.values
        )

    def split_results(self, applied: ApplyResult, batch: Sequence[Request]) -> Iterator[ApplyResult]:
        """The reply of each; all are refused alike where the whole entry was (M1)."""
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
        """All of their keys, each at its own C."""
        return [
            key
            for key, chosen in zip(self.write_keys, self.key_commit_ts, strict=True)
            if leader_state.release_write(key, chosen)
        ]


def batch_puts(admitted: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, PutBatch]:
    """The entry of admitted puts, and its message."""
    puts: list[Put] = [request.message for _, request in admitted]  # type: ignore[misc]
    batch = PutBatch(
        b"".join([put.txn_id for put in puts]),
        tuple([put.created_ts for put in puts]),
        tuple([int.from_bytes(proposal.header[:8], "big") for proposal, _ in admitted]),
        tuple([put.key for put in puts]),
        tuple([put.value for put in puts]),
    )
    return pack_entry_header(admitted[0][1].range_version) + encode(batch), batch
