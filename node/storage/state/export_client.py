"""The node's side of the process that exports snapshots (node/storage/state/snapshot_export.py).

Starting an interpreter costs as much as exporting 30 MiB, and snapshots come in series when a node is replaced or
ranges are balanced. The process therefore serves one export after another, until it has been idle for a while.
"""

import logging
import os
import socket
from contextlib import suppress
lazy import subprocess

from argosy.node.base.child_process import private_descriptor, start_child
from argosy.node.base.imports import REPLACED_MESSAGE, is_package_replaced
from argosy.node.base.pinned_path import DataPath, for_child

IDLE_SECONDS_MAX = 10.0


class ExportClient:
    """At most one export process, and the socket that carries each job with its output file.

    The process answers a finished job with one byte. It reports a failure by exiting.
    """

    def __init__(self, path: DataPath) -> None:
        self._path = path
        self._child: subprocess.Popen[bytes] | None = None
        self._socket: socket.socket | None = None
        self._idle_since: float | None = None

    @property
    def is_running(self) -> bool:
        """Whether there is a process, busy or idle."""
        return self._child is not None

    def submit(self, job: bytes, output: int) -> None:
        """Send a job, after starting a process if there is none. Raises `OSError`."""
        if self._child is not None and self._child.poll() is not None:
            self.close()
        control = self._socket or self._start()
        self._idle_since = None
        with suppress(ConnectionError):  # `poll` reports that the process has ended.
            socket.send_fds(control, [job], [output])

    def _start(self) -> socket.socket:
        if is_package_replaced():  # The store takes a failed start for a passing shortage, and says nothing.
            logging.getLogger("argosy").warning("cannot send a large snapshot: %s", REPLACED_MESSAGE)
        ours, theirs = socket.socketpair()
        with ours, theirs, socket.socket(fileno=private_descriptor(theirs.detach())) as inherited:
            path, directory = for_child(self._path)
            arguments = (path, str(os.getpid()), str(inherited.fileno()))
            self._child = start_child(
                "argosy.node.storage.state.snapshot_export", arguments, (inherited.fileno(), *directory)
            )
            self._socket = socket.socket(fileno=private_descriptor(ours.detach()))
        self._socket.setblocking(False)
        return self._socket

    def fileno(self) -> int:
        """Return a descriptor that becomes readable when the job has ended."""
        assert self._socket is not None, "no job was submitted"
        return self._socket.fileno()

    def poll(self) -> int | None:
        """Return None while the job runs, 0 if it has succeeded, and otherwise the exit status of the process."""
        assert self._child is not None, "no job was submitted"
        try:
            if os.read(self.fileno(), 1):
                return 0
        except BlockingIOError:
            return None
        except ConnectionError:
            pass  # The process ended before it had read the job.
        status = self._child.wait()
        self.close()
        return status or 1

    def stop_if_idle(self, now: float) -> None:
        """End the process if it has been idle for long. Call this now and then while no job is running."""
        if self._idle_since is None:
            self._idle_since = now
        elif now - self._idle_since >= IDLE_SECONDS_MAX:
            self.close()

    def close(self) -> None:
        """Kill the process, if there is one. It only reads the store, so that is always safe."""
        if self._child is not None:
            self._child.kill()
            self._child.wait()
        if self._socket is not None:
            self._socket.close()
        self._child = self._socket = self._idle_since = None
