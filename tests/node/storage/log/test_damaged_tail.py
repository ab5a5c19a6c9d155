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
from tests.node.storage.log.test_log_store import Opened, entries
from tests.node.storage.log.test_wal import FRONT_BYTES, change, filled, front, killed

LAST_BATCH_AT = 4 * PAGE_BYTES
LAST_BATCH_BYTES = 40 + 4 + len(b"eight")
TRANSACTION_AT = (144, PAGE_BYTES + 144)  # in LMDB's two meta pages


def flip(file: Path, place: int, bit: int) -> None:
    change(file, place, bytes([file.read_bytes()[place] ^ 1 << bit]))


def recover(folder: Path, last: int = 0) -> list[int]:
    opened = front(folder)
    numbers = [number for number, _ in opened.read(last)]
    opened.resync()
    opened.close()
    return numbers


def test_damage_to_any_byte_of_the_last_batch_is_logged_once(tmp_path: Path, caplog):
    for offset in range(LAST_BATCH_BYTES):
        flip(filled(tmp_path), LAST_BATCH_AT + offset, offset % 8)
        caplog.clear()
        assert recover(tmp_path) == recover(tmp_path) == [2, 4, 6]
        (record,) = caplog.records
        assert (record.name, record.levelname) == ("argosy", "WARNING")
        assert f"{tmp_path / 'front'} (offset {LAST_BATCH_AT})" in record.getMessage()


def test_damage_to_a_batch_that_lmdb_holds_is_not_logged(tmp_path: Path, caplog):
    for offset in range(LAST_BATCH_BYTES):
        flip(filled(tmp_path), LAST_BATCH_AT + offset, offset % 8)
        assert recover(tmp_path, last=8) == []
    assert not caplog.records


def test_remains_of_earlier_passes_are_not_logged(tmp_path: Path, caplog):
    chance = random.Random(1)
    opened, moved = front(tmp_path, known=False), 0
    assert not list(opened.read(0))
    for number in range(2, 600, 2):
        # Many batches end within the header of an older batch on the next page.
        record = chance.randbytes(chance.choice((5, PAGE_BYTES - 44 + chance.randrange(48), 2 * PAGE_BYTES)))
        if not opened.append(number, [record]):
            moved = number
            opened.reset()
        assert recover(tmp_path, moved) == list(range(moved + 2, number + 2, 2))
    opened.close()
    assert not caplog.records


def test_a_flipped_transaction_number_never_shortens_the_journal(tmp_path: Path):
    opened = Opened(tmp_path / "journal", wal_bytes=FRONT_BYTES)
    for index in range(1, 5):  # Each record is too large for the write-ahead log, so only LMDB holds it.
        opened.write(GroupRecord(1, (1, 0, 0), index, entries(index, 1, FRONT_BYTES << index)))
        for place in TRANSACTION_AT:
            for bit in range(4):
                copy = killed(tmp_path / "journal", 0)
                flip(copy / "data.mdb", place, bit)
                outcome = count_entries(copy)
                assert outcome == index or isinstance(outcome, str)
                shutil.rmtree(copy)
    opened.journal.close()


def test_a_journal_that_passes_the_page_check_at_an_older_commit_is_refused(tmp_path: Path):
    opened = Opened(tmp_path / "journal", wal_bytes=FRONT_BYTES)
    opened.write(GroupRecord(1, (1, 0, 0), 1, entries(1, 1, 2 * FRONT_BYTES)))
    older = (tmp_path / "journal" / "data.mdb").read_bytes()
    opened.write(GroupRecord(1, (1, 0, 0), 2, entries(2, 1, 2 * FRONT_BYTES)))
    copy = killed(tmp_path / "journal", 0)
    opened.journal.close()
    (copy / "data.mdb").write_bytes(older)
    assert "were durable and are missing" in count_entries(copy)


def count_entries(folder: Path) -> int | str:
    """Return the length of the recovered log, or the reason why the journal is refused."""
    journal = None
    try:
        journal = LogStore(folder, print)
        return sum(len(log.entries) for log in journal.recover().values())
    except DiskError as error:
        return str(error)
    finally:
        if journal is not None:
            journal.close()


@pytest.mark.parametrize("place", TRANSACTION_AT)
@pytest.mark.parametrize("sessions", [1, 2])
def test_a_flipped_transaction_number_in_the_state_is_repaired_or_refused(tmp_path: Path, place, sessions):
    for session in range(sessions):
        with argosy.open(tmp_path) as db:
            db["key"] = str(session)
    flip(tmp_path / "state" / "data.mdb", place, 1)  # Only this bit can swap the order of the two meta pages.
    try:
        with argosy.open(tmp_path) as db:
            outcome = db.get("key")
    except DiskError:
        outcome = "refused"
    assert outcome in (b"%d" % (sessions - 1), "refused")
