"""`python -m tests.perf large`: its guards, and the cases that are quick on a tiny store."""

import json
import shutil
from types import SimpleNamespace

import pytest

from argosy.bench.results.console import print_rows
from argosy.bench.results.errors import BenchFailed
from tests.perf.large.run import run, run_beside_sqlite
from tests.perf.large.store import SPARE_BYTES, LargeStore, Shape


def test_size_beyond_the_free_space_is_refused():
    with pytest.raises(BenchFailed, match="MiB free"):
        next(run(1 << 40, 100, (), 1.0, None, print))


def test_comparison_with_sqlite_needs_room_for_both_copies(monkeypatch):
    monkeypatch.setattr(Shape, "disk_bytes", lambda shape: 1 << 30)
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=SPARE_BYTES + (1 << 30)))
    with pytest.raises(BenchFailed, match="needs about 4,096 MiB"):
        next(run_beside_sqlite(1, 1000, 0.05, None, print))


def test_directory_with_other_data_is_left_untouched(tmp_path):
    (tmp_path / "other").touch()
    with pytest.raises(BenchFailed, match="use an empty directory"):
        next(run(1, 100, (), 1.0, tmp_path, print))
    assert [each.name for each in tmp_path.iterdir()] == ["other"]


def test_json_output_names_the_directory(tmp_path, capsys):
    print_rows([{"data": tmp_path}], as_json=True)
    assert json.loads(capsys.readouterr().out) == {"data": str(tmp_path)}


@pytest.mark.long
def test_kept_rows_serve_a_later_run(tmp_path, monkeypatch):
    monkeypatch.setattr(LargeStore, "wait_until_quiet", lambda _: True)
    assert [row["operation"] for row in run(1, 1000, (), 60.0, tmp_path, print)] == ["load"]
    incremental, full = run(1, 1000, ("incremental-backup", "full-backup"), 60.0, tmp_path, print)
    assert incremental["finished"]
    assert full["rows_per_second"] > 0


@pytest.mark.long
def test_text_search_compares_two_tables(monkeypatch):
    monkeypatch.setattr(LargeStore, "wait_until_quiet", lambda _: True)
    _, row = run(1, 1000, ("text-search",), 0.1, None, print)
    assert row["documents"] == row["shape"]["rows"]
    assert row["rare_ratio"] > 0 and row["rare_and_common_ratio"] > 0


@pytest.mark.long
def test_comparison_with_sqlite_reports_the_memory_and_the_bytes_read():
    rows = list(run_beside_sqlite(1, 1000, 0.05, None, print))
    assert [row["peer"] for row in rows] == ["argosy"] * 5 + ["sqlite3"] * 2
    assert all(row["per_second"] > 0 and row["read_kb"] >= 0 and row["shape"]["memory_mib"] for row in rows)
