"""Tests of the choice between the compiled and the interpreted build in a clone."""

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

import pytest

from argosy.bench.harness import compiled_build


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """Return a clone whose only module has a compiled build, and a list that records the calls of `os.execve`."""
    exec_calls = []
    monkeypatch.setattr(os, "execve", lambda program, command, environment: exec_calls.append((command, environment)))
    monkeypatch.setattr(sys, "argv", ["bench", "kv", "--read"])
    monkeypatch.delenv(compiled_build.INTERPRETED_ENV_VAR, raising=False)
    for root in (tmp_path, tmp_path / compiled_build.COMPILED_BUILD_DIR):
        (root / "argosy/node/raftstore").mkdir(parents=True)
        (root / "argosy/node/raftstore/__init__.py").write_text("")
        (root / "argosy/node/raftstore/store.py").write_text("one")
    (tmp_path / compiled_build.COMPILED_BUILD_DIR / f"argosy/node/raftstore/store{EXTENSION_SUFFIXES[0]}").touch()
    return tmp_path, exec_calls


def test_command_is_restarted_in_the_compiled_build(clone):
    root, exec_calls = clone
    compiled_build.exec_compiled_build(root)
    ((command, environment),) = exec_calls
    assert command[1:] == ["-m", "argosy.bench", "kv", "--read"]
    assert environment["PYTHONPATH"].split(os.pathsep)[0] == str(root / compiled_build.COMPILED_BUILD_DIR)
    assert environment["PYTHONSAFEPATH"] == "1", "otherwise the clone's own modules take precedence"


@pytest.mark.parametrize("source", ["store.py", "new.py"])
def test_outdated_compiled_build_is_skipped_with_a_warning(clone, capsys, source):
    root, exec_calls = clone
    (root / "argosy/node/raftstore" / source).write_text("another")
    compiled_build.exec_compiled_build(root)
    assert not exec_calls
    assert "make wheel" in capsys.readouterr().err


def test_interpreter_is_used_on_request_or_without_a_build(clone, capsys, monkeypatch):
    root, exec_calls = clone
    monkeypatch.setenv(compiled_build.INTERPRETED_ENV_VAR, "1")
    compiled_build.exec_compiled_build(root)
    monkeypatch.delenv(compiled_build.INTERPRETED_ENV_VAR)
    # A build for another Python version has no extension with this suffix.
    next(
        (root / compiled_build.COMPILED_BUILD_DIR / "argosy/node/raftstore").glob(f"store{EXTENSION_SUFFIXES[0]}")
    ).unlink()
    compiled_build.exec_compiled_build(root)
    compiled_build.exec_compiled_build(Path(root / "elsewhere"))
    assert not exec_calls
    assert not capsys.readouterr().err
