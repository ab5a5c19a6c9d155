"""The child process that verifies a whole state store after a start, and the node's side of it.

The process reads the file without LMDB and holds no read transaction, so it cannot make the file grow, whether it is
slow, stopped or killed. The writer may therefore reuse a page under it. That fails the verification, which is repeated
on the newer commit. The process only ever reports intact spans: at anything else it exits, and the node looks itself.
"""

import gc
import os
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from argosy.node.base.child_process import exit_with_parent, private_pipe, start_child
from argosy.node.base.pinned_path import DataPath, PinnedPath, for_child
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.disk.lmdb_pages import read_metas
from argosy.node.storage.disk.page_cache import CachedFile, disable_read_ahead
from argosy.node.storage.state.cold.quick_verify import DOUBTS, IntactSpan, QuickVerifier
from argosy.node.storage.state.cold.read_ahead import HUGE_ROW_BYTES
from argosy.node.storage.state.verify import StateVerifier
from argosy.node.storage.state.writer_process import READ_BYTES, PipeFrameDecoder, encode_pipe_frame

STEP_BYTES: Final = 1 << 20  # The rows whose pages are requested from the disk together.
STRICT_SEGMENTS: Final = 16
HEAP_BYTES: Final = 16 << 20
NICENESS: Final = 10
DISK_SHARE_MAX: Final = 1 / 3  # The process pauses so that it waits for the disk for at most this share of its time.
PAUSE_SECONDS_MAX: Final = 5.0  # A wait also includes the time for which the process was stopped or suspended.


class FirstPass:
    """A process that verifies the store in `path` from the key `start` on. The constructor raises `OSError`."""

    def __init__(self, path: DataPath, start: bytes) -> None:
        self.has_ended = False
        self._decoder = PipeFrameDecoder()
        self._pipe, theirs = private_pipe()
        try:
            argument, directory = for_child(path)
            self._child = start_child(
                __name__, (argument, str(os.getpid()), str(theirs), start.hex()), (theirs, *directory)
            )
        except BaseException:
            os.close(self._pipe)
            raise
        finally:
            os.close(theirs)
        os.set_blocking(self._pipe, False)

    def poll(self) -> list[IntactSpan]:
        """Return the spans that were verified since the last call, without blocking."""
        try:
            received = os.read(self._pipe, READ_BYTES)
        except BlockingIOError:
            return []
        self.has_ended = not received
        return [IntactSpan(*fields) for fields in self._decoder.feed(received)]

    def close(self) -> None:
        """Kill the process. It only reads, so that is always safe."""
        self._child.kill()
        self._child.wait()
        os.close(self._pipe)


def verify_paced(path: DataPath, file: CachedFile, key: bytes) -> Iterator[IntactSpan]:
    """Yield the intact spans from a key on, with pauses that leave most of the disk to the node."""
    while key < KEYS_END:
        started = time.monotonic()
        file.waited_seconds = 0.0
        if (span := verify_step(path, file, key)) is None:
            return
        yield span
        key = span.end
        pause = started + file.waited_seconds / DISK_SHARE_MAX - time.monotonic()
        time.sleep(min(max(0.0, pause), PAUSE_SECONDS_MAX))


def verify_step(path: DataPath, file: CachedFile, key: bytes) -> IntactSpan | None:
    """Verify some segments from a key on. Returns None if the first one fails although no commit has interfered."""
    while True:
        commit = read_metas(file.fd)[0].transaction_id
        with suppress(*DOUBTS):
            span = QuickVerifier(file).confirm(key, STEP_BYTES) or _verify_strictly(path, file.fd, key)
            if span.end > key:
                return span
        if read_metas(file.fd)[0].transaction_id == commit:
            return None


def _verify_strictly(path: DataPath, fd: int, key: bytes) -> IntactSpan:
    """Return the span from a key up to the first segment that fails."""
    end = key
    huge_rows: list[bytes] = []
    with suppress(*DOUBTS), StateVerifier(path, fd) as verifier:
        for segment in islice(verifier.segments(key), STRICT_SEGMENTS):
            huge_rows += [each for each, row in verifier.verify_segment(segment) if len(row) >= HUGE_ROW_BYTES]
            end = segment.end
    return IntactSpan(key, end, huge_rows)


def main(arguments: Sequence[str]) -> None:
    """Verify a store. The arguments are its path, the node's process id, the pipe, and the first key in hex."""
    directory, parent, descriptor, start = arguments
    path = PinnedPath.from_argument(directory)
    exit_with_parent(int(parent))
    gc.freeze()
    bytes(HEAP_BYTES)  # After freeing so large a block, glibc stops returning each step's memory to the system.
    with suppress(OSError):
        os.nice(NICENESS)
    with suppress(*DOUBTS), open(path / "data.mdb", "rb") as data, open(int(descriptor), "wb") as pipe:
        file = CachedFile(data.fileno())
        disable_read_ahead(file.fd)
        for span in verify_paced(path, file, bytes.fromhex(start)):
            pipe.write(encode_pipe_frame(tuple(span)))
            pipe.flush()


if __name__ == "__main__":
    main(sys.argv[1:])
