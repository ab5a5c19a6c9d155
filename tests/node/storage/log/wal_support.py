"""The helpers that test_wal.py shares with other tests."""

import os
import shutil
from pathlib import Path

from argosy.node.storage.log.wal import PAGE_BYTES, WriteAheadLog

ID = b"i" * 16
SMALL_WAL_BYTES = 8 * PAGE_BYTES


def crash_copy(path: Path, number: int) -> Path:
    """Copy the log store's directory in its current state, which is what a restart after a kill would find."""
    copy = path.with_name(f"killed-{number}")
    shutil.copytree(path, copy)
    shutil.copy(path.with_name("journal.id"), copy.with_name(f"{copy.name}.id"))
    return copy


def open_wal(path: Path, must_exist: bool = True) -> WriteAheadLog:
    return WriteAheadLog(path, ID, SMALL_WAL_BYTES, must_exist)


def write_three_batches(path: Path) -> Path:
    """Write three batches, one of which spans two pages, and return the path of the WAL file."""
    wal = open_wal(path, must_exist=False)
    assert not list(wal.read(0))
    assert wal.append(2, [b"two", b"four"])
    assert wal.append(6, [b"6" * PAGE_BYTES])
    assert wal.append(8, [b"eight"])
    wal.close()
    return path / "front"


def overwrite(file: Path, offset: int, content: bytes) -> None:
    with file.open("r+b") as stream:
        os.pwrite(stream.fileno(), content, offset)
