"""The node's side of the writer process: its pipes, its restarts, and the frames that it has not acknowledged."""

import fcntl
import os
import select
import sys
from collections import deque
from contextlib import suppress
from typing import Any

from mypy_extensions import mypyc_attr

from argosy.node.base import green
from argosy.node.base.child_process import INTERPRETER_ADVICE, private_descriptor, private_pipe, start_child, stop_child
from argosy.node.base.clock import Clock
from argosy.node.base.errors import DiskError
from argosy.node.base.files import create_file
from argosy.node.base.pinned_path import DataPath, deleted_message, for_child, is_replaced
from argosy.node.storage.disk.lmdb_environment import STATE_MAP_DIVISOR, map_size
from argosy.node.storage.disk.suspect_marker import mark_suspect
from argosy.node.storage.state.format import StateTrees
from argosy.node.storage.state.writer_process import (
    END_SIGNAL,
    PipeFrameDecoder,
    WriterCommand,
    WriterResponse,
    encode_pipe_frame,
)

PIPE_BYTES = 1 << 20  # The requested pipe size. The system may grant less.
READ_BYTES = 1 << 16
BUFFERS_PER_WRITE = 64
# The time for a new writer to report that it is running. Opening the environment is not counted.
START_TIMEOUT_SECONDS = 20.0
# The limit on consecutive restarts. A commit, a full disk, or a restart with no frames to resend resets the count.
RESTARTS_MAX = 3

WriterFrame = tuple[Any, ...]  # A `WriterResponse` and its fields.


@mypyc_attr(allow_interpreted_subclasses=True)
class WriterClient:
    """The pipes to the writer process, which is restarted if it dies.

    1. A frame is kept until a commit with its sequence, or a later one, is acknowledged.
    2. A new writer first reports the last sequence in its environment, and all later frames are resent. Each frame is
       therefore committed exactly once, in order.
    3. The node and every writer that it starts share the lock on `writer.lock`. A process that acquires this lock knows
       that no earlier writer is still running.
    """

    is_read_only = False

    def __init__(self, path: DataPath, memory_scale: float = 1.0) -> None:
        self._path, self._memory_scale = path, memory_scale
        self._take_lock(path)
        self._unacked: deque[tuple[int, bytes | memoryview]] = deque()
        self._outgoing: deque[bytes | memoryview] = deque()
        self._hello_received = False
        self._crash_count = 0
        self.unacked_bytes = 0
        self.mapped_bytes = 0  # The part of `unacked_bytes` that is in files.
        self._clock = Clock()
        self._ever_started = False
        # The node must map as much as the writer does, or it could not read what the writer appends.
        self.map_bytes = map_size(path, STATE_MAP_DIVISOR)
        try:
            self._open()
        except BaseException:
            self._lock.close()
            raise

    def _take_lock(self, path: DataPath) -> None:
        lock = create_file(path / "writer.lock", os.O_RDWR)
        self._lock = os.fdopen(private_descriptor(lock), "rb", buffering=0)
        # This waits only for the writer of a killed node, which exits at the end of its pipe after at most one commit.
        fcntl.flock(self._lock, fcntl.LOCK_EX)

    def _open(self) -> None:
        self._start()

    def open_trees(self) -> StateTrees:
        """Open the trees for the node's reads, after the writer's HELLO."""
        return StateTrees(self._path, readonly=True, map_bytes=self.map_bytes)

    def _check_files(self) -> None:
        """Raise `DiskError` if the directory's content was exchanged, so that a new process has other files."""
        if is_replaced(self._path / "writer.lock", os.fstat(self._lock.fileno())):
            raise DiskError(deleted_message(self._path.parent))

    def _start(self) -> None:
        self._hello_received = False
        self._outgoing.clear()
        self._check_files()
        self._decoder = PipeFrameDecoder()
        self._started = False
        self._start_deadline = self._clock.now() + START_TIMEOUT_SECONDS
        commands, self._write_fd = private_pipe()
        self._read_fd, responses = private_pipe()
        self._command_pipe, self._response_pipe = (
            os.fdopen(self._write_fd, "wb", buffering=0),
            os.fdopen(self._read_fd, "rb", buffering=0),
        )
        try:
            path, directory = for_child(self._path)
            arguments = [
                str(each) for each in (path, os.getpid(), self.map_bytes, commands, responses, self._memory_scale)
            ]
            self._child = start_child(
                "argosy.node.storage.state.writer_process",
                arguments,
                (self._lock.fileno(), commands, responses, *directory),
            )
        except BaseException:
            self._command_pipe.close()
            self._response_pipe.close()
            raise
        finally:
            green.close(commands)
            green.close(responses)
        self._blocking = True
        self._set_blocking(False)
        if hasattr(fcntl, "F_SETPIPE_SZ"):
            try:
                fcntl.fcntl(self._write_fd, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
            except OSError:
                pass  # This user's pipe quota is exhausted. The default size works too, only more slowly.

    @property
    def pid(self) -> int:
        """The writer's process id."""
        return self._child.pid

    def filenos(self) -> tuple[int, int]:
        """Return the descriptors to poll for reading and, while `wants_write`, for writing. A restart changes them."""
        return self._read_fd, self._write_fd

    def wants_write(self) -> bool:
        """Return whether data is waiting for space in the pipe."""
        return bool(self._outgoing)

    def push(self, sequence: int, data: bytes | memoryview) -> None:
        """Queue a frame, which `poll` then writes. A view must be that of a mapped file."""
        self._unacked.append((sequence, data))
        self.unacked_bytes += len(data)
        self.mapped_bytes += len(data) if isinstance(data, memoryview) else 0
        if self._hello_received:
            self._outgoing.append(data)

    def request_retry(self) -> None:
        """Ask the writer to retry the commit that failed on a full disk."""
        if self._hello_received:
            self._outgoing.append(encode_pipe_frame((WriterCommand.RETRY,)))

    def poll(self, wait: bool = False) -> list[WriterFrame]:
        """Write queued frames and return the writer's responses. With `wait`, block until there is a response.

        A dead writer is restarted. Raises `DiskError` if it does not start or keeps dying.
        """
        responses: list[WriterFrame] = []
        if not self._started:
            self._await_start(wait)
        self._set_blocking(wait)
        self._write()  # A writer that has exited may have reported why, so its responses are read in any case.
        alive = True
        while alive:
            try:
                received = os.read(self._read_fd, READ_BYTES)
            except BlockingIOError:
                break
            alive = received != b""
            for response in self._decoder.feed(received):
                if response[0] == WriterResponse.STARTED:
                    self._started = self._ever_started = True
                else:
                    if not self._hello_received:
                        self._check_files()
                    self._on_response(response)
                    responses.append(response)
            if responses:
                self._set_blocking(False)
        if not alive and not (responses and responses[-1][0] == WriterResponse.FAILED):
            self._restart()
        if self._outgoing:
            self._write()
        return responses

    def _await_start(self, wait: bool) -> None:
        """Raise `DiskError` if a new writer is still silent at its deadline. With `wait`, block until that is known."""
        remaining = self._start_deadline - self._clock.now()
        if remaining > 0 and not wait:
            return
        poll = select.poll()
        poll.register(self._read_fd, select.POLLIN)
        if not poll.poll(1000 * max(remaining, 0.0)):
            raise DiskError(self._start_failure_message(f"did not respond within {START_TIMEOUT_SECONDS:g} s"))

    def _start_failure_message(self, outcome: str) -> str:
        command = f"{sys.executable} -m argosy.node.storage.state.writer_process"
        return f"the writer process of {self._path} did not start: `{command}` {outcome}. {INTERPRETER_ADVICE}"

    def _set_blocking(self, blocking: bool) -> None:
        if blocking != self._blocking:
            self._blocking = blocking
            os.set_blocking(self._write_fd, blocking)
            os.set_blocking(self._read_fd, blocking)

    def _on_response(self, response: WriterFrame) -> None:
        if response[0] == WriterResponse.HELLO:
            self._acknowledge(response[1])
            if not self._unacked:
                self._crash_count = 0  # No frame is outstanding, so none of them killed the previous writer.
            self._outgoing = deque(data for _, data in self._unacked)
            self._hello_received = True
        elif response[0] == WriterResponse.COMMITTED:
            self._crash_count = 0
            self._acknowledge(response[1])
        elif response[0] == WriterResponse.DISK_FULL:
            # The frames did not kill the writer, and on a full disk no commit may confirm that for a long time.
            self._crash_count = 0

    def _acknowledge(self, sequence: int) -> None:
        unacked = self._unacked
        while unacked and unacked[0][0] <= sequence:
            data = unacked.popleft()[1]
            self.unacked_bytes -= len(data)
            self.mapped_bytes -= len(data) if isinstance(data, memoryview) else 0

    def _write(self) -> None:
        """Write as much queued data as the pipe takes."""
        outgoing = self._outgoing
        while outgoing:
            buffers = [outgoing[position] for position in range(min(len(outgoing), BUFFERS_PER_WRITE))]
            try:
                written = os.writev(self._write_fd, buffers)
            except BlockingIOError, BrokenPipeError:
                return
            while written:
                first = outgoing.popleft()
                if written < len(first):
                    outgoing.appendleft(memoryview(first)[written:])
                    break
                written -= len(first)

    def _restart(self) -> None:
        self._stop_writer()
        if not self._ever_started:
            raise DiskError(self._start_failure_message(f"ended with status {self._child.returncode}"))
        self._crash_count += 1
        if self._crash_count > RESTARTS_MAX:
            mark_suspect(self._path)  # A damaged page can crash LMDB.
            raise DiskError(
                f"the writer process of {self._path} died {self._crash_count} times in a row, last with status "
                f"{self._child.returncode}: see its messages on the node's standard error"
            )
        self._start()

    def _stop_writer(self) -> None:
        self._command_pipe.close()
        if not self._started:
            stop_child(self._child)  # It has received no commands, and it may never notice the end of the pipe.
        with suppress(PermissionError):  # The program has changed its user.
            self._child.send_signal(END_SIGNAL)
        self._child.wait()
        self._response_pipe.close()

    def close(self) -> None:
        """Stop the writer and wait for it to exit. Unacknowledged frames are dropped."""
        self._stop_writer()
        self._release_lock()

    def _release_lock(self) -> None:
        if not self._lock.closed:  # A child that was forked from C may still share the descriptor.
            fcntl.flock(self._lock, fcntl.LOCK_UN)
        self._lock.close()

    def close_in_child(self) -> None:
        """Close the descriptors in a forked child, so that the writer sees the end of its pipe when the node exits."""
        for each in (self._command_pipe, self._response_pipe, self._lock):
            each.close()
