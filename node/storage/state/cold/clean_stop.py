"""The note with which a verified store stays verified across a clean stop (rule IO4).

It names the boot of the system and the last change of the data file. While both are the same, nothing has happened to
the file that could not also happen under a running node. Losing the note costs only time, so it is not synced.
"""

import time
from contextlib import suppress
from pathlib import Path
from typing import Final

NOTE_FILE: Final = "verified"
BOOT_ID_FILE: Final = Path("/proc/sys/kernel/random/boot_id")
PAUSE_SECONDS: Final = 0.025  # The times of files advance in steps of up to 10 ms.


def leave_note(path: Path) -> None:
    """Record that all segments of the store in `path` are verified. Its writer must have exited."""
    with suppress(OSError):
        fingerprint = _fingerprint(path)
        time.sleep(PAUSE_SECONDS)
        (path / NOTE_FILE).write_bytes(fingerprint)


def take_note(path: Path) -> bool:
    """Remove the note, and return whether it describes the store as it is now."""
    note = path / NOTE_FILE
    try:
        fingerprint = note.read_bytes()
        noted_at = note.stat().st_mtime_ns
        note.unlink()
        # Within one tick of the file system's clock, a further change would have left the fingerprint as it was.
        return fingerprint == _fingerprint(path) and noted_at > (path / "data.mdb").stat().st_ctime_ns
    except OSError:
        return False


def _fingerprint(path: Path) -> bytes:
    file = (path / "data.mdb").stat()
    return b"%d %d %d %d %b" % (file.st_dev, file.st_ino, file.st_size, file.st_ctime_ns, BOOT_ID_FILE.read_bytes())
