"""The parts of a commit that is too large for one message: kept on its coordinator's node until the order comes.

Owns how much is kept, and for how long. Does not own what becomes of the order (txn/coordinator/coordinator.py).
Read next: txn/coordinator/commit_state.py.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, cast

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.protocol.messages import Busy, Done, Refused
from argosy.node.protocol.state_machine import Request
from argosy.txn.coordinator.commit_state import CommitState, new_commit_state
from argosy.txn.protocol.commit_request import CommitChunk, CommitRequest
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX, WRITE_SET_KEY_BYTES_MAX

BUFFER_BYTES_MAX = 256 << 20  # kept on one node, for commits that are under way or have not come yet
CHUNK_EXPIRY_SECONDS = 20.0  # for the next part, or the commit itself, to come


@dataclass(slots=True)
class _BufferedChunks:
    """The parts of one commit by number, their bytes, and when the last one came."""

    chunks: dict[int, CommitChunk] = field(default_factory=dict)
    size: int = 0
    updated_at: float = 0.0


class ChunkBuffer:
    """What has come ahead of commits, and has not been carried out."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._buffers: dict[bytes, _BufferedChunks] = {}
        self._size = 0

    def on_chunk(self, request: Request) -> Coro[Any]:
        """The service behind `Part`."""
        chunk = cast(CommitChunk, request.message)
        size = len(request.body)
        buffer = self._buffers.get(chunk.txn_id)
        if buffer is not None and chunk.index in buffer.chunks:
            return Done()
        if self._size + size > BUFFER_BYTES_MAX:
            return Busy()
        if buffer is None:
            buffer = self._buffers[chunk.txn_id] = _BufferedChunks(updated_at=self._now())
            yield Spawn(self._expire_when_idle(chunk.txn_id))
        buffer.chunks[chunk.index], buffer.updated_at = chunk, self._now()
        buffer.size += size
        self._size += size
        return Done()

    def _expire_when_idle(self, txn_id: bytes) -> Coro[None]:
        """A large commit may take long to come; what nobody goes on with is not kept.

        Between its looks this flow holds nothing: it sleeps on when the commit has long ended.
        """
        while txn_id in self._buffers:
            remaining = self._buffers[txn_id].updated_at + CHUNK_EXPIRY_SECONDS - self._now()
            if remaining <= 0:
                self._size -= self._buffers.pop(txn_id).size
            else:
                yield Sleep(remaining)

    def execute(self, request: CommitRequest, commit: Callable[[CommitState], Coro[Any]]) -> Coro[Any]:
        """Put the order and its parts together, and commit that; they count as kept until it is done."""
        buffer = self._buffers.pop(request.txn_id, _BufferedChunks())
        reply = yield from self._assemble_and_commit(request, buffer.chunks, commit)
        self._size -= buffer.size
        return reply

    def _assemble_and_commit(
        self, request: CommitRequest, chunks: dict[int, CommitChunk], commit: Callable[[CommitState], Coro[Any]]
    ) -> Coro[Any]:
        if any(number not in chunks for number in range(request.chunk_count)):
            return Refused("a part of this commit is not here: nothing was begun; send the parts again")
        ordered = tuple([chunks[number] for number in range(request.chunk_count)])
        txn = new_commit_state(request, self._now() + request.timeout, ordered)
        keys = txn.keys
        if any(keys[index] >= keys[index + 1] for index in range(len(keys) - 1)):
            return Refused("the writes of a commit are not in key order: nothing was begun")
        if len(keys) > TRANSACTION_KEYS_MAX:
            return Refused(f"a commit writes at most {TRANSACTION_KEYS_MAX} keys: nothing was begun")
        if sum(map(len, keys)) > WRITE_SET_KEY_BYTES_MAX:
            return Refused(f"a commit's keys are at most {WRITE_SET_KEY_BYTES_MAX} bytes: nothing was begun")
        yield Sleep(0.0)  # a step of its own: to cut them takes as long again
        return (yield from commit(txn))
