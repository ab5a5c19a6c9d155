"""Tests of sync and preallocation on a system that behaves like macOS."""

import errno
import fcntl
import os
from pathlib import Path

import pytest

from argosy.node.base.files import preallocate, sync_data, sync_file, write_atomic
from argosy.node.storage.log.wal import WriteAheadLog

F_FULLFSYNC = 51


class MacOs:
    """A fake of macOS that records syncs. `error` is the errno with which F_FULLFSYNC fails, or 0."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.calls: list[str] = []
        self.error = 0
        monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
        monkeypatch.setattr(fcntl, "fcntl", self._fcntl)
        monkeypatch.setattr(os, "fsync", lambda _: self.calls.append("fsync"))
        monkeypatch.delattr(os, "fdatasync", raising=False)
        monkeypatch.delattr(os, "posix_fallocate", raising=False)

    def _fcntl(self, descriptor: int, command: int) -> None:
        assert command == F_FULLFSYNC
        if self.error:
            raise OSError(self.error, os.strerror(self.error))
        self.calls.append("full")


@pytest.fixture
def macos(monkeypatch):
    return MacOs(monkeypatch)


def test_wal_and_identity_file_flush_drive_cache(macos, tmp_path: Path):
    wal = WriteAheadLog(tmp_path, b"i" * 16, 1 << 16, must_exist=False)
    assert not list(wal.read(0))
    assert wal.append(2, [b"record"])
    wal.close()
    assert macos.calls == ["full"] * 2
    write_atomic(tmp_path, "identity", b"content")
    assert macos.calls == ["full"] * 4, "the file and its directory are both synced"


@pytest.mark.parametrize("sync", [sync_file, sync_data])
def test_fsync_replaces_unsupported_but_not_failed_full_sync(macos, sync):
    macos.error = errno.ENOTSUP
    sync(0)
    assert macos.calls == ["fsync"]
    macos.error = errno.EIO
    with pytest.raises(OSError, match="Input/output"):
        sync(0)
    assert macos.calls == ["fsync"]


def test_preallocate_works_without_posix_fallocate(macos, tmp_path: Path):
    path, count = tmp_path / "file", (2 << 20) + 5
    path.write_bytes(b"kept")
    with path.open("r+b") as file:
        preallocate(file.fileno(), count)
    assert path.read_bytes() == b"kept" + bytes(count)


def test_replacement_does_not_reuse_a_leftover_file(tmp_path: Path) -> None:
    other = tmp_path / "other"
    other.write_bytes(b"kept")
    (tmp_path / "node.key.new").symlink_to(other)
    write_atomic(tmp_path, "node.key", b"secret")
    assert other.read_bytes() == b"kept"
    assert (tmp_path / "node.key").stat().st_mode & 0o777 == 0o600
