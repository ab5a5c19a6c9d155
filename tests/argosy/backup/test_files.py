"""Damaged and forged backups, which must be refused before anything is written, and the choice of a point in time."""

import os
import shutil
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from time import time as correct_time

import msgspec
import pytest

import argosy
from argosy.backup import create
from argosy.backup.blocks import BLOCK_BYTES_MAX
from argosy.backup.manifest import DataFile
from argosy.backup.repository import Repository
from argosy.backup.selection import select_target
from argosy.node.base.codec import encode
from argosy.node.base.compression import zstd
from argosy.ranges.base.config import KEY_BYTES_MAX, VALUE_BYTES_MAX
from argosy.ranges.placement.catalog.timestamp_oracle import TimestampSamples
from argosy.txn.evaluation.export import ExportPage

FIXTURE = Path(__file__).parents[2] / "compat" / "backup1"


@pytest.fixture
def backups(tmp_path):
    return Path(shutil.copytree(FIXTURE, tmp_path / "backups"))


def refused(backups, match=None):
    with pytest.raises(argosy.BackupError, match=match):
        argosy.verify_backup(backups)
    with pytest.raises(argosy.BackupError, match=match):
        argosy.restore(backups, backups.with_name("new"))
    assert not backups.with_name("new").exists()


def rewrite_manifest(backups, number, /, **changes):
    manifest = msgspec.structs.replace(Repository(backups).manifest(number), **changes)
    (backups / f"{number:06d}" / "manifest").write_bytes(manifest.encode())


@pytest.mark.parametrize("name", ["backup1", "backup2"])
def test_any_changed_truncated_or_missing_file_is_refused(tmp_path, name):
    backups = Path(shutil.copytree(FIXTURE.with_name(name), tmp_path / "backups"))
    for path in sorted(backups.glob("0*/*")):
        content = path.read_bytes()
        for offset in range(0, len(content), 23):
            path.write_bytes(content[:offset] + bytes((content[offset] ^ 0x10,)) + content[offset + 1 :])
            refused(backups)
        for changed in {content[:-1], content + b"\n", b""} - {content}:
            path.write_bytes(changed)
            refused(backups)
        path.unlink()
        refused(backups)
        os.mkfifo(path)
        refused(backups)
        path.unlink()
        path.write_bytes(content)
    argosy.verify_backup(backups)


def test_a_broken_chain_is_refused_but_spares_earlier_backups(backups):
    rewrite_manifest(backups, 2, base_id="0" * 32)
    refused(backups, "not the one")
    (backups / "000002" / "manifest").write_bytes(b"argosy backup 5 \n")
    refused(backups, "format 5")
    assert select_target(Repository(backups), None, 1).chain[0].info() == argosy.verify_backup(backups, backup=1)[0]
    shutil.copy(FIXTURE / "000002" / "manifest", backups / "000002")
    shutil.rmtree(backups / "000001")
    refused(backups, "missing")


@pytest.mark.parametrize(
    "body",
    [
        lambda ts: bytes(2 * BLOCK_BYTES_MAX),
        lambda ts: encode("rows"),
        lambda ts: encode([(b"\x10b", ts, b""), (b"\x10a", ts, b"")]),
        lambda ts: encode([(b"\x10a", ts, b""), (b"\x10b", ts + 1, b"")]),
        lambda ts: encode([(b"\x00c", ts, b""), (b"\x10b", ts, b"")]),
        lambda ts: encode([(b"\x10a", ts, b""), (b"\x10" + bytes(KEY_BYTES_MAX + 1), ts, b"")][::-1]),
        lambda ts: encode([(b"\x10a", ts, b""), (b"\x10b", ts, bytes(VALUE_BYTES_MAX + 1))]),
    ],
)
def test_invalid_content_with_correct_checksums_is_refused(backups, body):
    frame = zstd.compress(body(Repository(backups).manifest(2).timestamp))
    content = len(frame).to_bytes(4, "big") + frame
    (backups / "000002" / "data-1").write_bytes(content)
    rewrite_manifest(backups, 2, files=(DataFile(len(content), 2, sha256(content).hexdigest()),))
    refused(backups, "invalid")


@pytest.mark.parametrize("fault", ["order", "timestamp", "manifest"])
def test_a_backup_that_a_restore_would_refuse_is_abandoned(tmp_path, monkeypatch, fault):
    read = ExportPage.read

    def read_wrongly(page, *arguments):
        read(page, *arguments)
        if fault == "order":
            page.versions.reverse()
        elif fault == "timestamp":
            page.versions[:] = [(key, 2 * commit_ts, value) for key, commit_ts, value in page.versions]

    with argosy.open(":memory:") as db:
        db.backup(tmp_path)
        db.batch([("a", "1"), ("b", "2")])
        with monkeypatch.context() as patch, pytest.raises(argosy.BackupError, match=r"misplaced|new backup"):
            patch.setattr(ExportPage, "read", read_wrongly)
            if fault == "manifest":
                patch.setattr(create, "wall_time", lambda: 1e300)
            db.backup(tmp_path)
        assert db.backup(tmp_path).number == 2
    assert len(argosy.verify_backup(tmp_path)) == 2


@pytest.mark.parametrize("changes", [{"settings": {"replicas": 2}}, {"id": "../x"}, {"time": 1e300}, {"number": 9}])
def test_an_invalid_manifest_is_refused(backups, changes):
    rewrite_manifest(backups, 2, **changes)
    refused(backups, "damaged")


def test_a_time_selects_no_later_writes_after_the_clock_is_set_back(backups):
    base = Repository(backups).manifest(1).timestamp
    at = datetime.fromtimestamp(1040, UTC)
    timeline = tuple((time, time, base + step) for step, time in enumerate((1030.0, 1050.0, 1010.0), 1))
    rewrite_manifest(backups, 1, time=1000.0, timeline=())
    rewrite_manifest(backups, 2, time=1020.0, timeline=timeline)
    assert select_target(Repository(backups), at, None).timestamp == base + 1
    rewrite_manifest(backups, 1, timeline=((1050.0, 1050.0, base),))
    rewrite_manifest(backups, 2, time=1100.0)
    with pytest.raises(argosy.BackupError):
        select_target(Repository(backups), at, None)


def test_a_time_selects_the_last_state_before_it_and_states_its_precision(backups):
    repository, samples = Repository(backups), TimestampSamples()
    base = repository.manifest(1).timestamp
    first = (base >> 16) + 1
    for time, allocated in ((1010.0, 0), (1011.0, 1), (1050.0, 2)):
        samples.record(time, first + allocated)
    timeline = tuple((1100.0 - start, 1100.0 - end, ts) for start, end, ts in samples.idle_periods(1100.0))
    rewrite_manifest(backups, 1, time=1000.0, timeline=())
    rewrite_manifest(backups, 2, time=1100.0, timeline=timeline)

    def select(time):
        target = select_target(repository, datetime.fromtimestamp(time, UTC), None)
        return (target.timestamp - base) >> 16, target.precision

    assert [select(each) for each in (1000, 1005, 1010.5, 1011.5, 1030, 1060)] == [
        (0, 0), (0, 5), (0, 0.5), (1, 0.5), (2, 0), (2, 10),
    ]  # fmt: skip


def test_times_after_a_step_back_of_unknown_size_are_refused(tmp_path, monkeypatch):
    start, backups = correct_time(), tmp_path / "backups"
    for seconds, takes_backup in ((0, True), (100, False), (50, False), (150, True), (200, True)):
        offset = start + seconds - correct_time()
        monkeypatch.setattr("time.time", lambda offset=offset: correct_time() + offset)
        with argosy.open(tmp_path / "data") as db:
            db["key"] = str(seconds)
            if takes_backup:
                db.backup(backups)
    for seconds in (140, 190):
        with pytest.raises(argosy.BackupError, match="twice"):
            select_target(Repository(backups), datetime.fromtimestamp(start + seconds, UTC), None)
    argosy.restore(backups, tmp_path / "new", at=datetime.fromtimestamp(start + 90, UTC))
    with argosy.open(tmp_path / "new") as db:
        assert db["key"] == b"0"
