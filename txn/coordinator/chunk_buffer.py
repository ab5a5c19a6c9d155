"""The coordinator's buffer for the chunks of commits that are too large for one message."""

from collections.abc import Callable
from dataclasses import dataclass, field
from operator import ge
from typing import Any, cast

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.protocol.messages import Busy, Done, Refused
from argosy.node.protocol.state_machine import Request
from argosy.txn.protocol.commit_request import CommitChunk, CommitRequest
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX, WRITE_SET_KEY_BYTES_MAX
lazy from argosy.txn.coordinator.commit_state import CommitState, new_commit_state

BUFFER_BYTES_MAX = 256 << 20  # per node, for commits that are still arriving or are in progress
CHUNK_EXPIRY_SECONDS = 20.0  # how long to wait for the next chunk or for the commit request


@dataclass(slots=True)
class _BufferedChunks:
    """The chunks of one commit by index, their total size, and the arrival time of the latest."""

    chunks: dict[int, CommitChunk] = field(default_factory=dict)
    size: int = 0
    updated_at: float = 0.0


class ChunkBuffer:
    """A size-limited store of chunks, keyed by transaction id.

    `memory_scale` lowers the limit. The oldest commit may exceed that while no other one is in progress, so that a
    commit of any size gets its turn.
    """

    def __init__(self, now: Callable[[], float], memory_scale: float = 1.0) -> None:
        self._now, self._memory_scale = now, memory_scale
        self._committing_bytes = 0
        self._buffers: dict[bytes, _BufferedChunks] = {}
        self._size = 0

    def on_chunk(self, request: Request) -> Coro[Any]:
        """Handle a `CommitChunk` request. Replies Busy if the buffer is full."""
        chunk = cast(CommitChunk, request.message)
        size = len(request.body)
        buffer = self._buffers.get(chunk.txn_id)
        if buffer is not None and chunk.index in buffer.chunks:
            return Done()
        if not self._has_room(chunk.txn_id, size):
            return Busy()
        if buffer is None:
            buffer = self._buffers[chunk.txn_id] = _BufferedChunks(updated_at=self._now())
            yield Spawn(self._expire_when_idle(chunk.txn_id))
        buffer.chunks[chunk.index], buffer.updated_at = chunk, self._now()
        buffer.size += size
        self._size += size
        return Done()

    def _has_room(self, txn_id: bytes, size: int) -> bool:
        has_turn = not self._committing_bytes and next(iter(self._buffers), txn_id) == txn_id
        return self._size + size <= BUFFER_BYTES_MAX * (1.0 if has_turn else self._memory_scale)

    def run_reserving(self, txn_id: bytes, size: int, commit: Coro[object]) -> Coro[object]:
        """Run a commit that loads `size` bytes itself, and count them like chunks. Replies Busy if they do not fit."""
        if not self._has_room(txn_id, size):
            return Busy()
        self._size += size
        self._committing_bytes += size
        try:
            return (yield from commit)
        finally:
            self._size -= size
            self._committing_bytes -= size

    def _expire_when_idle(self, txn_id: bytes) -> Coro[None]:
        """Drop a commit's chunks once no new chunk has arrived for CHUNK_EXPIRY_SECONDS.

        This coroutine holds no reference to the chunks while it sleeps, because it may outlive the commit.
        """
        while txn_id in self._buffers:
            remaining = self._buffers[txn_id].updated_at + CHUNK_EXPIRY_SECONDS - self._now()
            if remaining <= 0:
                self._size -= self._buffers.pop(txn_id).size
            else:
                yield Sleep(remaining)

    def execute(self, request: CommitRequest, commit: Callable[[CommitState], Coro[Any]]) -> Coro[Any]:
        """Combine a request with its chunks and commit it. The chunks count against the limit until that ends."""
        buffer = self._buffers.pop(request.txn_id, _BufferedChunks())
        self._committing_bytes += buffer.size
        reply = yield from self._assemble_and_commit(request, buffer.chunks, commit)
        self._committing_bytes -= buffer.size
        self._size -= buffer.size
        return reply

    def _assemble_and_commit(
        self, request: CommitRequest, chunks: dict[int, CommitChunk], commit: Callable[[CommitState], Coro[Any]]
    ) -> Coro[Any]:
        if any(chunk_index not in chunks for chunk_index in range(request.chunk_count)):
            return Refused("commit not started: a chunk is missing; send the chunks again")
        ordered = tuple([chunks[chunk_index] for chunk_index in range(request.chunk_count)])
        txn = new_commit_state(request, self._now() + request.timeout, ordered)
        keys = txn.keys
        if any(map(ge, keys, keys[1:])):
            return Refused("commit not started: the writes are not in key order")
        if len(keys) > TRANSACTION_KEYS_MAX:
            return Refused(f"commit not started: a transaction can write at most {TRANSACTION_KEYS_MAX} keys")
        if sum(map(len, keys)) > WRITE_SET_KEY_BYTES_MAX:
            return Refused(f"commit not started: the written keys can total at most {WRITE_SET_KEY_BYTES_MAX} bytes")
        yield Sleep(0.0)  # End this step, because batching the writes takes as long as assembling them did.
        return (yield from commit(txn))
