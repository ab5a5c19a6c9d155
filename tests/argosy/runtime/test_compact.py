"""Compaction of a stopped node's directory: its size, what it keeps, and a kill at each step."""

import os
import shutil
from random import Random

import pytest

import argosy
from argosy.node.storage import compaction
from argosy.node.storage.compaction import compact_files
from argosy.node.storage.integrity.inspection import inspect_state
from argosy.node.storage.state.format import ROWS_TREE

ROW_BYTES = 416


def random_rows(count):
    rng = Random(count)
    return [(rng.randbytes(8).hex().encode(), rng.randbytes(400)) for _ in range(count)]


def test_the_directory_shrinks_to_the_live_data_but_keeps_retained_and_held_history(tmp_path):
    path, rows = tmp_path / "data", random_rows(6_000)
    with argosy.open(path) as db:
        db.batch(rows)
        with pytest.raises(argosy.DirectoryInUse):
            argosy.compact(path)
        before = db.backup(tmp_path / "backups", keep_history=600).timestamp
        db.delete_range(b"8")
    for retention in (3_600, 0):
        assert argosy.compact(path, retention_seconds=retention).held == (retention == 0)
    with argosy.open(path) as db:
        with db.snapshot(before) as past:
            assert past.count() == len(rows)
        db.backup(tmp_path / "backups")
    live = sorted(row for row in rows if row[0] < b"8")
    assert argosy.compact(path).size_after > ROW_BYTES * len(rows)
    assert argosy.compact(path, retention_seconds=0).size_after <= 1.5 * ROW_BYTES * len(live)
    with argosy.open(path) as db:
        assert list(db.scan()) == live


def test_a_kill_at_any_step_loses_nothing(tmp_path, monkeypatch):
    path, rows = tmp_path / "killed", random_rows(200)
    with argosy.open(tmp_path / "data") as db:
        db.batch(rows[:100])
    with argosy.open(tmp_path / "data") as db:
        db.batch(rows[100:])
        shutil.copytree(tmp_path / "data", path)  # As after a kill, only the log holds these rows.
    copies, replace = [], os.replace

    def copy(*_):
        copies.append(shutil.copytree(path, tmp_path / f"copy{len(copies)}"))

    with monkeypatch.context() as patch:
        patch.setattr(os, "replace", lambda source, target: (copy(), replace(source, target)))
        compact_files(path, lambda *_: None)
    assert len(copies) >= 4
    for each in (path, *copies):
        assert not inspect_state(each / "state").problem
        with argosy.open(each) as db:
            assert list(db.scan()) == sorted(rows)
            db["after"] = "1"
        compact_files(each, lambda *_: None)
        assert not list(each.glob("*/compacting"))


def test_a_damaged_directory_is_left_alone(tmp_path):
    with argosy.open(tmp_path) as db:
        db["key"] = b"needle" * 10
    file = tmp_path / "state" / "data.mdb"
    damaged = file.read_bytes().replace(b"needle", b"noodle")
    file.write_bytes(damaged)
    with pytest.raises(argosy.CorruptionError):
        compact_files(tmp_path, lambda *_: None)
    assert file.read_bytes() == damaged


def test_an_incomplete_copy_does_not_replace_the_rows(tmp_path, monkeypatch):
    copy_tree = compaction._copy_tree

    def lose_a_row(source, target, name):
        yield from copy_tree(source, target, name)
        if name == ROWS_TREE:
            with target.begin(write=True, db=target.open_db(name)) as writer:
                cursor = writer.cursor()
                assert cursor.last() and cursor.delete()

    with argosy.open(tmp_path) as db:
        db["key"] = b"value"
    monkeypatch.setattr(compaction, "_copy_tree", lose_a_row)
    with pytest.raises(argosy.DiskError, match="differs from the original"):
        compact_files(tmp_path, lambda *_: None)
    with argosy.open(tmp_path) as db:
        assert db["key"] == b"value"
