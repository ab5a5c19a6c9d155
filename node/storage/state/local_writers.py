"""The writers of an embedded node that need no child process."""

import fcntl
import logging
from math import inf
from typing import Final

from argosy.node.base.child_process import has_interpreter
from argosy.node.base.errors import DirectoryInUse, DiskError
from argosy.node.base.fork import fork_lock
from argosy.node.base.pinned_path import DataPath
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

    The process then takes over as it would from one that has died. If it cannot, as after the program has given up its
    privileges, the commits stay in the thread. Either way, the frames that are not committed are executed again.
    """

    def _open(self) -> None:
        convert_format(self._path, TREES)
        self._committer: StateCommitter | None = StateCommitter(self._path, self.map_bytes, self._memory_scale)
        self._has_process = False
        self._may_start_process = has_interpreter()  # A frozen program has none.
        self._due_at = inf

    def open_trees(self) -> StateTrees:
        """Return the committer's trees, because a process can open an environment only once."""
        assert self._committer is not None, "the node must open the trees before it writes"
        return self._committer.trees

    def poll(self, wait: bool = False) -> list[WriterFrame]:
        """Execute the queued frames, or hand them to the process. A caller that would only wait starts none."""
        committer, now = self._committer, self._clock.now()
        if committer is None:
            return super().poll(wait)
        self._due_at = min(self._due_at, now + COMMIT_DUE_SECONDS) if self._unacked else inf
        is_busy = not wait and (self.unacked_bytes > INLINE_BYTES_MAX or now >= self._due_at)
        if self._has_process or (is_busy and self._may_start_process):
            try:
                return self._hand_over(committer, wait)
            except (OSError, DiskError) as error:
                self._keep_inline(error)
                committer.discard_uncommitted()
        responses: list[WriterFrame] = [] if self._hello_received else [(WriterResponse.HELLO, committer.sequence)]
        while self._outgoing:
            for command in PipeFrameDecoder().feed(bytes(self._outgoing.popleft())):
                responses += committer.handle(command)
        for response in responses:
            self._on_response(response)
        if now >= self._due_at:
            self._due_at = inf
            responses.append((WriterResponse.COMMIT_DUE,))
        return responses

    def _hand_over(self, committer: StateCommitter, wait: bool) -> list[WriterFrame]:
        """Start the process, or poll it. Its HELLO ends the committer."""
        if not self._has_process:
            if fork_lock.acquire(blocking=False):  # A child that is forked now would keep the new pipes open.
                try:
                    self._start()
                    self._has_process = True
                finally:
                    fork_lock.release()
            return []
        responses = super().poll(wait)
        if self._hello_received:
            committer.detach()
            self._committer = None
        elif responses:
            raise DiskError(responses[0][1])
        return responses

    def _keep_inline(self, error: Exception) -> None:
        logging.getLogger("argosy").warning("writes are slower, because there is no writer process: %s", error)
        if self._has_process:
            self._stop_writer()
        self._has_process = self._may_start_process = False

    def filenos(self) -> tuple[int, int]:
        """Return the descriptors of the pipes, once there are any."""
        return super().filenos() if self._has_process else NO_PIPES

    def close(self) -> None:
        """Stop the process or the committer, and drop the frames that are not committed."""
        if self._has_process:
            self._stop_writer()
        if self._committer is not None:
            self._committer.close()
        self._release_lock()

    def close_in_child(self) -> None:
        """Drop the environment without closing it, as the state store does."""
        if self._has_process:
            super().close_in_child()
        self._committer = None
        self._lock.close()


class NoWriter(WriterClient):
    """The writer of a read-only node. It commits nothing, so all applied rows stay in the memtables."""

    is_read_only = True

    def _take_lock(self, path: DataPath) -> None:
        self._lock = open(path / "writer.lock", "rb", buffering=0)  # noqa: SIM115  # `close` closes it.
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
        self._release_lock()

    def close_in_child(self) -> None:
        """Leave the lock to the parent."""
        self._lock.close()
