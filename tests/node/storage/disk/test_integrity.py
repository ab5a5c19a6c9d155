"""A truncated, overwritten, emptied, swapped or missing file is reported at startup and left unchanged."""

import os
import random
import shutil
import sys
import warnings
from collections.abc import Iterator
from pathlib import Path
from struct import unpack_from

import lmdb
import pytest

from argosy.node.base.errors import CorruptionError, DirectoryError, DiskError, NodeError
from argosy.node.protocol.events import GroupRecord, RecoveredLog
from argosy.node.storage.disk.data_dir import StoredIdentity, open_data_dir
from argosy.node.storage.disk.integrity import id_path
from argosy.node.storage.disk.lmdb_pages import BRANCH, HEADER_BYTES, LEAF, CorruptPageError, check_pages
from argosy.node.storage.integrity.inspection import inspect_state
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.state.store import StateStore
from tests.node.storage.log.log_store_support import LogHarness, entries
from tests.node.support.state_helpers import apply_entry, scan_all

PAGE = 4096


def make_log(path: Path, groups: int = 2) -> dict[int, RecoveredLog]:
    harness = LogHarness(path, wal_bytes=0)
    for number in range(1, 40):
        harness.write(*(GroupRecord(group, (1, 0, number), number, entries(number, 1, 900)) for group in range(groups)))
    harness.log_store.compact(0, 30)
    harness.write(GroupRecord(0, (2, 0, 39), 40, entries(40, 3, 20_000)))
    harness.log_store.close()
    return read_log(path)


def read_log(path: Path) -> dict[int, RecoveredLog]:
    log_store = LogStore(path, print)
    try:
        return log_store.recover()
    finally:
        log_store.close()


def make_state(path: Path) -> None:
    state = StateStore(path, print)
    for index in range(1, 4):
        apply_entry(state, index, b"m%d" % index)
        state.put(b"head%d" % index, b"\1", b"value %d " % index * 60)
        state.commit_batch(1, index, None)
        state.wait_flushed()
    state.close()


def read_state(path: Path) -> list[tuple[bytes, bytes, bytes]]:
    state = StateStore(path, print)
    try:
        assert state.replica_states() == {1: (3, b"m3")}
        return scan_all(state)
    finally:
        state.close()


def read(path: Path) -> None:
    if path.name == "journal":
        read_log(path)
    else:
        read_state(path)


@pytest.fixture(params=["journal", "state"])
def store_path(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    path = tmp_path / str(request.param)
    if request.param == "journal":
        make_log(path)
    else:
        make_state(path)
    yield path


def assert_rejected(path: Path, *parts: str) -> str:
    """Assert that opening fails with the path and recovery advice, and leaves the file unchanged."""
    file = path / "data.mdb"
    before = file.read_bytes() if file.exists() else None
    with pytest.raises(DiskError) as caught:
        read(path)
    text = str(caught.value)
    for part in (str(path), *parts):
        assert part in text
    assert "keep this data directory" in text
    assert "join again" in text
    assert before is None or file.read_bytes() == before
    return text


def test_intact_file_opens_repeatedly(store_path: Path) -> None:
    read(store_path)
    read(store_path)


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize("size", [1, PAGE, 2 * PAGE, 3 * PAGE + 100])
def test_truncated_file_is_rejected(store_path: Path, size: int) -> None:
    os.truncate(store_path / "data.mdb", size)
    assert_rejected(store_path, "data.mdb is corrupt", "truncated")


def test_file_with_incomplete_last_page_is_rejected(store_path: Path) -> None:
    size = (store_path / "data.mdb").stat().st_size
    os.truncate(store_path / "data.mdb", size - 1)
    assert_rejected(store_path, "truncated")


def test_emptied_file_is_rejected(store_path: Path) -> None:
    os.truncate(store_path / "data.mdb", 0)
    assert_rejected(store_path, "data.mdb is empty")


def test_missing_file_or_directory_is_rejected(store_path: Path) -> None:
    (store_path / "data.mdb").unlink()
    assert_rejected(store_path, "data.mdb is missing")
    shutil.rmtree(store_path)
    assert_rejected(store_path, "data.mdb is missing")


def test_non_lmdb_file_is_rejected(store_path: Path) -> None:
    (store_path / "data.mdb").write_bytes(b"#!/bin/sh\n" * 2000)
    assert_rejected(store_path, "not an LMDB file")


@pytest.mark.sampled(every=2)
def test_file_from_another_data_directory_is_rejected(store_path: Path, tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    other = tmp_path / "other" / store_path.name
    if store_path.name == "journal":
        make_log(other, groups=1)
    else:
        make_state(other)
    shutil.copy(other / "data.mdb", store_path / "data.mdb")
    assert_rejected(store_path, "its id does not match")
    read(other)


def test_environment_without_an_id_file_gets_one(store_path: Path) -> None:
    id_path(store_path).unlink()
    read(store_path)
    assert id_path(store_path).stat().st_mode & 0o777 == 0o600
    os.truncate(store_path / "data.mdb", 0)
    assert_rejected(store_path, "data.mdb is empty")


def test_corrupt_id_file_is_rejected(store_path: Path) -> None:
    id_path(store_path).write_bytes(b"short")
    with pytest.raises(NodeError, match=f"{store_path.name}.id is corrupt"):
        read(store_path)


def test_bit_flip_in_replica_state_is_detected_at_startup(tmp_path: Path) -> None:
    make_state(tmp_path / "state")
    file = tmp_path / "state" / "data.mdb"
    stored = bytearray(file.read_bytes())
    for at in range(len(stored) - 2):
        if stored.startswith(b"m3", at):
            stored[at + 1] ^= 1
    file.write_bytes(stored)
    with pytest.raises(CorruptionError, match="wrong checksum"):
        read_state(tmp_path / "state")
    with pytest.raises(DiskError, match=r"beyond local repair: .* wrong checksum; keep this data directory"):
        inspect_state(tmp_path / "state")
    assert file.read_bytes() == stored


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, 1, 2])
def test_randomly_damaged_log_is_read_intact_or_rejected(tmp_path: Path, seed: int) -> None:
    """Each read runs in a child process, because a bad page may crash LMDB."""
    rng = random.Random(seed)
    path = tmp_path / "journal"
    logs = make_log(path)
    original = (path / "data.mdb").read_bytes()
    outcomes = {0: 0, 1: 0}
    for _ in range(60):
        damaged = bytearray(original)
        page = rng.randrange(2, len(original) // PAGE) * PAGE
        match rng.randrange(3):
            case 0:
                damaged[page + rng.randrange(PAGE)] ^= 1 << rng.randrange(8)
            case 1:
                damaged[page + rng.randrange(40)] ^= 1 << rng.randrange(8)
            case 2:
                damaged[page : page + PAGE] = bytes(PAGE)
        (path / "data.mdb").write_bytes(damaged)
        outcomes[read_in_child(path, logs)] += 1
    assert all(outcomes.values()), "some damage must be detected, and some must hit unused bytes"


def read_in_child(path: Path, logs: dict[int, RecoveredLog]) -> int:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # Python warns about forking with threads.
        child = os.fork()
    if child == 0:
        status = 9
        try:
            status = 0 if read_log(path) == logs else 8
        except DiskError:
            status = 1
        finally:
            os._exit(status)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def test_cycle_of_branch_pages_is_detected(tmp_path: Path) -> None:
    harness = LogHarness(tmp_path / "journal", wal_bytes=0)
    for number in range(1, 100):
        harness.write(GroupRecord(1, (1, 0, number), number, entries(number, 1, 200)))
    harness.log_store.close()
    file = tmp_path / "journal" / "data.mdb"
    check_pages(file, check_leaves=True)
    stored = bytearray(file.read_bytes())
    for branch in range(2 * PAGE, len(stored), PAGE):
        if stored[branch + 10 : branch + 12] == BRANCH.to_bytes(2, sys.byteorder):
            (first,) = unpack_from("=H", stored, branch + HEADER_BYTES)
            stored[branch + first : branch + first + 2] = (branch // PAGE).to_bytes(2, sys.byteorder)
    file.write_bytes(stored)
    with pytest.raises(CorruptPageError, match="referenced twice"):
        check_pages(file, check_leaves=True)


def test_unwritten_pages_past_the_end_are_accepted(tmp_path: Path) -> None:
    """LMDB does not write pages that one transaction both allocates and frees."""
    short_files = 0
    with lmdb.open(str(tmp_path), map_size=1 << 30, sync=False) as environment:
        for step in range(0, 60, 2):
            with environment.begin(write=True) as transaction:
                for number in (step, step + 1):
                    transaction.put(number.to_bytes(8, "big"), bytes(3000 * (step % 5)), append=True)
                for number in (step + 1, step - 4):
                    transaction.delete(max(number, 0).to_bytes(8, "big"))
            file = tmp_path / "data.mdb"
            check_pages(file, check_leaves=True)
            short_files += file.stat().st_size < (environment.info()["last_pgno"] + 1) * PAGE
    assert short_files, "the file must end before its last allocated page at least once"


def test_free_list_on_overflow_pages_is_checked(tmp_path: Path) -> None:
    keys = [number.to_bytes(8, "big") for number in range(2_000)]
    with lmdb.open(str(tmp_path), map_size=1 << 30, sync=False) as environment:
        with environment.begin(write=True) as transaction:
            for key in keys:
                transaction.put(key, bytes(3000))
        with environment.begin(write=True) as transaction:
            for key in keys:
                transaction.delete(key)
    file = tmp_path / "data.mdb"
    check_pages(file, check_leaves=True)
    os.truncate(file, PAGE * 100)
    with pytest.raises(CorruptPageError, match="truncated"):
        check_pages(file, check_leaves=True)


def test_leaf_that_hides_its_last_record_is_rejected(tmp_path: Path) -> None:
    make_log(tmp_path / "journal")
    file = tmp_path / "journal" / "data.mdb"
    stored = bytearray(file.read_bytes())
    for page in range(2 * PAGE, len(stored), PAGE):
        (lower,) = unpack_from("=H", stored, page + 12)
        if stored[page + 10 : page + 12] == LEAF.to_bytes(2, sys.byteorder) and lower > HEADER_BYTES + 2:
            stored[page + 12 : page + 14] = (lower - 2).to_bytes(2, sys.byteorder)
    file.write_bytes(stored)
    assert_rejected(tmp_path / "journal", "leave a gap")


# -- the data directory ----------------------------------------------------------------------------------------------


def test_missing_identity_is_not_treated_as_a_new_node(tmp_path: Path) -> None:
    directory = open_data_dir(tmp_path / "n")
    directory.write_identity(StoredIdentity(b"c" * 16, 3, 1, b"", "127.0.0.1:4000"))
    LogStore(directory.log_path, print).close()
    directory.close()
    open_data_dir(tmp_path / "n").close()
    (tmp_path / "n" / "identity").unlink()
    with pytest.raises(DirectoryError, match="identity is missing"):
        open_data_dir(tmp_path / "n")


def test_failure_to_store_new_routes_is_not_fatal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = open_data_dir(tmp_path / "n")
    first = StoredIdentity(b"c" * 16, 3, 1, b"", "127.0.0.1:4000")
    directory.write_identity(first)
    moved = StoredIdentity(b"c" * 16, 3, 1, b"", "127.0.0.1:4000", ((1, "127.0.0.1:4001"),))

    def disk_full(descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", disk_full)
    directory.write_identity(moved)
    assert directory.identity == moved
    with pytest.raises(DirectoryError, match="No space left"):
        directory.write_identity(StoredIdentity(b"c" * 16, 3, 2, b"", "127.0.0.1:4000"))
    directory.close()
    monkeypatch.undo()
    reopened = open_data_dir(tmp_path / "n")
    assert reopened.identity is not None
    assert reopened.identity.routes == ()
    reopened.close()


def test_lock_holds_when_the_pid_cannot_be_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def disk_full(descriptor: int, content: bytes, offset: int) -> int:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "pwrite", disk_full)
    directory = open_data_dir(tmp_path / "n")
    with pytest.raises(DirectoryError, match="in use"):
        open_data_dir(tmp_path / "n")
    directory.close()
