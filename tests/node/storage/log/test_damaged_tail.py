"""Acknowledged writes never vanish silently from the end of the write-ahead log or from LMDB's newest commit."""

import random
import shutil
from pathlib import Path

import pytest

import argosy
from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.log.wal import PAGE_BYTES
from tests.node.storage.log.log_store_support import LogHarness, entries
from tests.node.storage.log.wal_support import SMALL_WAL_BYTES, crash_copy, open_wal, overwrite, write_three_batches

LAST_BATCH_AT = 4 * PAGE_BYTES
LAST_BATCH_BYTES = 40 + 4 + len(b"eight")
TRANSACTION_AT = (144, PAGE_BYTES + 144)  # in LMDB's two meta pages


def flip(file: Path, offset: int, bit: int) -> None:
    overwrite(file, offset, bytes([file.read_bytes()[offset] ^ 1 << bit]))


def recover(directory: Path, last: int = 0) -> list[int]:
    wal = open_wal(directory)
    numbers = [number for number, _ in wal.read(last)]
    wal.resync()
    wal.close()
    return numbers


def test_damage_to_any_byte_of_the_last_batch_is_logged_once(tmp_path: Path, caplog):
    for offset in range(LAST_BATCH_BYTES):
        flip(write_three_batches(tmp_path), LAST_BATCH_AT + offset, offset % 8)
        caplog.clear()
        assert recover(tmp_path) == recover(tmp_path) == [2, 4, 6]
        (record,) = caplog.records
        assert (record.name, record.levelname) == ("argosy", "WARNING")
        assert f"{tmp_path / 'front'} (offset {LAST_BATCH_AT})" in record.getMessage()


def test_damage_to_a_checkpointed_batch_is_not_logged(tmp_path: Path, caplog):
    for offset in range(LAST_BATCH_BYTES):
        flip(write_three_batches(tmp_path), LAST_BATCH_AT + offset, offset % 8)
        assert recover(tmp_path, last=8) == []
    assert not caplog.records


def test_remains_of_earlier_passes_are_not_logged(tmp_path: Path, caplog):
    rng = random.Random(1)
    wal, checkpointed = open_wal(tmp_path, must_exist=False), 0
    assert not list(wal.read(0))
    for number in range(2, 600, 2):
        # Many batches end within the header of an older batch on the next page.
        record = rng.randbytes(rng.choice((5, PAGE_BYTES - 44 + rng.randrange(48), 2 * PAGE_BYTES)))
        if not wal.append(number, [record]):
            checkpointed = number
            wal.reset()
        assert recover(tmp_path, checkpointed) == list(range(checkpointed + 2, number + 2, 2))
    wal.close()
    assert not caplog.records


def test_flipped_transaction_id_never_shortens_the_log(tmp_path: Path):
    harness = LogHarness(tmp_path / "journal", wal_bytes=SMALL_WAL_BYTES)
    for index in range(1, 5):  # Each record is too large for the write-ahead log, so only LMDB holds it.
        harness.write(GroupRecord(1, (1, 0, 0), index, entries(index, 1, SMALL_WAL_BYTES << index)))
        for offset in TRANSACTION_AT:
            for bit in range(4):
                copy = crash_copy(tmp_path / "journal", 0)
                flip(copy / "data.mdb", offset, bit)
                outcome = count_entries(copy)
                assert outcome == index or isinstance(outcome, str)
                shutil.rmtree(copy)
    harness.log_store.close()


def test_log_rolled_back_to_an_older_commit_is_rejected(tmp_path: Path):
    harness = LogHarness(tmp_path / "journal", wal_bytes=SMALL_WAL_BYTES)
    harness.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1, 2 * SMALL_WAL_BYTES)))
    older = (tmp_path / "journal" / "data.mdb").read_bytes()
    harness.write(GroupRecord(1, (1, 0, 0), 2, entries(2, 1, 2 * SMALL_WAL_BYTES)))
    copy = crash_copy(tmp_path / "journal", 0)
    harness.log_store.close()
    (copy / "data.mdb").write_bytes(older)
    assert "were durable and are missing" in count_entries(copy)


def count_entries(directory: Path) -> int | str:
    """Return the length of the recovered log, or the error message if the log store cannot be opened."""
    log_store = None
    try:
        log_store = LogStore(directory, print)
        return sum(len(log.entries) for log in log_store.recover().values())
    except DiskError as error:
        return str(error)
    finally:
        if log_store is not None:
            log_store.close()


@pytest.mark.parametrize("offset", TRANSACTION_AT)
@pytest.mark.parametrize("sessions", [1, 2])
def test_flipped_state_transaction_id_is_repaired_or_rejected(tmp_path: Path, offset, sessions):
    for session in range(sessions):
        with argosy.open(tmp_path) as db:
            db["key"] = str(session)
    flip(tmp_path / "state" / "data.mdb", offset, 1)  # Only this bit can swap the order of the two meta pages.
    try:
        with argosy.open(tmp_path) as db:
            outcome = db.get("key")
    except DiskError:
        outcome = "refused"
    assert outcome in (b"%d" % (sessions - 1), "refused")
