"""The marker file that makes the next start inspect a state store in full.

A node that finds corruption writes the marker and stops. The file also lists the replicas that a comparison found to
differ from their majority, because no local check can see that.
"""

import os
from collections.abc import Iterable
from contextlib import suppress

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.errors import DiskError, Malformed
from argosy.node.base.files import exists, sync_directory, write_atomic
from argosy.node.base.pinned_path import DataPath
lazy from argosy.node.storage.disk.shortage import raise_if_shortage

MARKER_FILE = "suspect"


def mark_suspect(path: DataPath, diverged: Iterable[tuple[int, int]] = ()) -> None:
    """Mark the state store in `path`, and add (group, replica id) pairs to the diverged replicas.

    A failure is ignored: without the marker, the same checks find the same damage again.
    """
    with suppress(OSError, DiskError, MemoryError):
        write_atomic(path, MARKER_FILE, encode_plain(sorted({*diverged_replicas(path), *diverged})))


def is_suspect(path: DataPath) -> bool:
    """Return whether the state store in `path` is marked. Raises `DiskError`."""
    try:
        return exists(path / MARKER_FILE)
    except OSError as error:
        raise DiskError(f"{path} cannot be read: {error.strerror}") from error


def diverged_replicas(path: DataPath) -> list[tuple[int, int]]:
    """Return the (group, replica id) pairs in the marker."""
    try:
        return [
            (int(group_id), int(replica_id)) for group_id, replica_id in decode_plain((path / MARKER_FILE).read_bytes())
        ]
    except (OSError, Malformed, TypeError, ValueError) as error:
        raise_if_shortage(error)
        return []


def clear_suspect_marker(path: DataPath) -> None:
    """Remove the marker, if there is one."""
    if is_suspect(path):
        os.unlink(path / MARKER_FILE)
        sync_directory(path)
