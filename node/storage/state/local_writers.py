"""The writers of an embedded node that need no child process."""

import fcntl
from math import inf
from pathlib import Path
from typing import Final

from argosy.node.base.errors import DirectoryInUse, DiskError
from argosy.node.storage.disk.integrity import ensure_environment_id
from argosy.node.storage.disk.lmdb_environment import convert_format
from argosy.node.storage.disk.suspect_marker import is_suspect
from argosy.node.storage.state.format import TREES, StateTrees, corruption_error
from argosy.node.storage.state.writer_client import WriterClient, WriterFrame
from argosy.node.storage.state.writer_process import (
    COMMIT_DUE_SECONDS,
    PipeFrameDecoder,
    StateCommitter,
    WriterResponse,
    check_state_file,
)

INLINE_BYTES_MAX: Final = 4 << 20  # Committing this much takes about as long as the start of a process.
NO_PIPES: Final = -1, -1


class InlineWriter(WriterClient):
    """A writer that commits in the node's own thread, until there is enough work to start the process.

    The process then takes over as it would from one that has died. The frames that are not committed are sent again.
    """

    def _open(self) -> None:
        convert_format(self._path, TREES)
        committer = StateCommitter(self._path, self.map_bytes, self._memory_scale)
        self._committer: StateCommitter | None = committer
        self._start_process_at = inf

    def open_trees(self) -> StateTrees:
        """Return the committer's trees, because a process can open an environment only once."""
        assert self._committer is not None, "the node must open the trees before it writes"
        return self._committer.trees

    def poll(self, wait: bool = False) -> list[WriterFrame]:
        """Execute the queued frames, or hand them to the process. A caller that would only wait starts none."""
        committer, now = self._committer, self._clock.now()
        if committer is None:
            return super().poll(wait)
        self._start_process_at = min(self._start_process_at, now + COMMIT_DUE_SECONDS) if self._unacked else inf
        if not wait and (self.unacked_bytes > INLINE_BYTES_MAX or now >= self._start_process_at):
            self._start()
            committer.detach()
            self._committer = None
            return []
        responses: list[WriterFrame] = [] if self._hello_received else [(WriterResponse.HELLO, committer.sequence)]
        while self._outgoing:
            for command in PipeFrameDecoder().feed(bytes(self._outgoing.popleft())):
                responses += committer.handle(command)
        for response in responses:
            self._on_response(response)
        return responses

    def filenos(self) -> tuple[int, int]:
        """Return the descriptors of the pipes, once there are any."""
        return super().filenos() if self._committer is None else NO_PIPES

    def _stop_writer(self) -> None:
        if self._committer is not None:
            self._committer.close()
        elif not self._lock.closed:
            super()._stop_writer()

    def close_in_child(self) -> None:
        """Drop the environment without closing it, as the state store does."""
        if self._committer is None and not self._lock.closed:
            super().close_in_child()
        self._committer = None
        self._lock.close()


class NoWriter(WriterClient):
    """The writer of a read-only node. It commits nothing, so all applied rows stay in the memtables."""

    is_read_only = True

    def _take_lock(self, path: Path) -> None:
        self._lock = (path / "writer.lock").open("rb", buffering=0)
        fcntl.flock(self._lock, fcntl.LOCK_SH)

    def _open(self) -> None:
        if is_suspect(self._path):
            raise corruption_error(self._path, "an earlier run has found damage")
        self._expected_id = check_state_file(self._path)

    def open_trees(self) -> StateTrees:
        """Open the trees without LMDB's lock file."""
        try:
            trees = StateTrees(self._path, readonly=True, map_bytes=self.map_bytes, lock=False)
        except DiskError as error:
            if "already open in this process" not in str(error):
                raise
            in_use = DirectoryInUse(f"{self._path.parent} is open in this process; share that database, or close it")
            in_use._is_this_process = True
            raise in_use from error
        try:
            ensure_environment_id(self._path, self._expected_id, trees.environment, trees.metadata)
        except DiskError:
            trees.environment.close()
            raise
        return trees

    def push(self, sequence: int, data: bytes | memoryview) -> None:
        """Drop a frame."""

    def poll(self, wait: bool = False) -> list[WriterFrame]:
        """Return HELLO once, and then nothing."""
        if self._hello_received:
            return []
        self._hello_received = True
        return [(WriterResponse.HELLO, 0)]

    def filenos(self) -> tuple[int, int]:
        """Return no descriptors."""
        return NO_PIPES

    def close(self) -> None:
        """Release the lock."""
        self._lock.close()

    close_in_child = close
