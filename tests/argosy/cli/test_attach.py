"""Tests of --data, which attaches to a running node or opens the directory."""

import json
import subprocess
import sys

import pytest

import argosy
from tests.argosy.cli.keys_support import run


@pytest.mark.parametrize("shared", [False, True])
def test_commands_attach_to_a_running_node(tmp_path, monkeypatch, shared):
    monkeypatch.setenv("ARGOSY_ADDRESS", "not used")
    data = ("--data", str(tmp_path))
    with argosy.open(tmp_path, shared=shared) as db:
        db["a"] = "1"
        run("put", "z", "2", *data)
        assert db["z"] == b"2"
        run("split", "m", *data)
        assert len(json.loads(run("ranges", "--json", *data).stdout)) == 2
        assert len(json.loads(run("nodes", "--json", *data).stdout)) == 1
        assert run("scan", *data).stdout == "a\t1\nz\t2\n"
        assert run("delete", "a", *data).stdout == "deleted 1 key\n"
        assert run("sql", "-c", "SELECT 1 + 1", *data).stdout == "2\n"
    assert run("get", "z", *data).stdout == "2"
    (line,) = run("status", *data, status=1).output.splitlines()
    assert "no node is running" in line


@pytest.mark.parametrize("words", ["get k", "scan", "delete k", "status"])
def test_only_writing_commands_create_a_database(tmp_path, words):
    for path in (tmp_path, tmp_path / "missing"):
        (line,) = run(*words.split(), "--data", str(path), status=1).output.splitlines()
        assert "check the path" in line
    assert not list(tmp_path.iterdir())


@pytest.mark.long
def test_concurrent_commands_create_and_share_a_directory(tmp_path):
    data = ("--data", str(tmp_path / "new"))
    writers = [subprocess.Popen([sys.executable, "-m", "argosy", "put", key, "v", *data]) for key in "abc"]
    assert [each.wait() for each in writers] == [0, 0, 0]
    assert run("scan", "--keys-only", *data).stdout == "a\nb\nc\n"
