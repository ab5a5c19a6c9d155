"""What the bench is told on its command line: nothing is ignored, and nothing waits for ever."""

import pytest
from click.testing import CliRunner

from argosy.bench.cli import main
from argosy.bench.harness.cluster import ProcessCluster


def told(*words: str) -> tuple[int, str]:
    result = CliRunner().invoke(main, words)
    return result.exit_code, result.output.splitlines()[-1]


@pytest.fixture
def unstarted(monkeypatch):
    monkeypatch.setattr(ProcessCluster, "__init__", lambda cluster: pytest.fail("nodes are started"))


@pytest.mark.parametrize(
    "words",
    [
        ("kv", "--seconds", "nan"),
        ("idle", "--seconds", "0"),
        ("events", "--calm", "nan"),
        ("check", "--seconds", "0"),
        ("check", "--operations", "-5"),
        ("bank", "--clients", "4", "--connections", "8"),
        ("bank", "--clients", "64", "--connections", "10"),
        ("scale", "--nodes", "³"),
        ("kv", "--ycsb", "A", "--read"),
        ("kv", "--ycsb", "A", "--peer", "etcd"),
        ("kv", "--keys", "latest"),
        ("kv", "--records", "1000"),
    ],
)
def test_what_cannot_be_or_says_nothing_is_refused(unstarted, words):
    assert told(*words)[0] == 2


def test_folders_and_files_that_will_not_do_are_told_in_one_line(monkeypatch, tmp_path):
    bytes_, row = tmp_path / "bytes", tmp_path / "row.json"
    bytes_.write_bytes(b"\x92")
    row.write_text('{"peer": "argosy"}')
    assert told("suite", "--output", str(bytes_ / "out")) == (1, f"Error: {bytes_}/out cannot be made: Not a directory")
    assert told("compare", str(row), str(bytes_))[1].startswith(f"Error: {bytes_} is neither JSON nor")
    assert told("report", str(row), "--output", str(tmp_path))[1] == f"Error: {row} has no results of `suite`"
    monkeypatch.setenv("ARGOSY_BENCH_DIR", str(tmp_path / "none"))
    assert told("check") == (1, f"Error: ARGOSY_BENCH_DIR is no folder: {tmp_path}/none")
