"""The note with which a verified store stays verified across a clean stop (rule IO4).

It names the boot of the system and the last change of the data file. While both are the same, nothing has happened to
the file that could not also happen under a running node. Losing the note costs only time, so it is not synced.
"""

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from argosy.node.base.files import create_file
from argosy.node.base.pinned_path import DataPath

NOTE_FILE: Final = "verified"
BOOT_ID_FILE: Final = Path("/proc/sys/kernel/random/boot_id")
VALID_SECONDS: Final = 3600.0  # Under frequent restarts, the scrub never reaches the last rows.
PAUSE_SECONDS: Final = 0.025  # The times of files advance in steps of up to 10 ms.


def leave_note(path: DataPath, inherited_at: float | None) -> None:
    """Record that all segments of the store in `path` are verified. Its writer must have exited.

    `inherited_at` is the result of `take_note`, unless the caller has verified all segments itself.
    """
    with suppress(OSError):
        content = b"%f %b" % (time.monotonic() if inherited_at is None else inherited_at, _fingerprint(path))
        time.sleep(PAUSE_SECONDS)
        with open(create_file(path / NOTE_FILE, os.O_WRONLY | os.O_TRUNC), "wb") as note:
            note.write(content)


def take_note(path: DataPath) -> float | None:
    """Remove the note. If it is valid, return when the process that verified the store closed it."""
    note = path / NOTE_FILE
    with suppress(OSError, ValueError):
        closed_at, _, fingerprint = note.read_bytes().partition(b" ")
        # Within one tick of the file system's clock, a further change would have left the fingerprint as it was.
        is_newer = note.stat().st_mtime_ns > (path / "data.mdb").stat().st_ctime_ns
        os.unlink(note)
        if is_newer and fingerprint == _fingerprint(path) and 0 <= time.monotonic() - float(closed_at) < VALID_SECONDS:
            return float(closed_at)
    return None


def _fingerprint(path: DataPath) -> bytes:
    file = (path / "data.mdb").stat()
    return b"%d %d %d %d %b" % (file.st_dev, file.st_ino, file.st_size, file.st_ctime_ns, BOOT_ID_FILE.read_bytes())
