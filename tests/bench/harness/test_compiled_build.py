"""Which form of Argosy a clone measures."""

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

import pytest

from argosy.bench.harness import compiled_build


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """One with a compiled form of its only module, and what is begun anew there."""
    begun = []
    monkeypatch.setattr(os, "execve", lambda program, command, environment: begun.append((command, environment)))
    monkeypatch.setattr(sys, "argv", ["bench", "kv", "--read"])
    monkeypatch.delenv(compiled_build.INTERPRETED_ENV_VAR, raising=False)
    for home in (tmp_path, tmp_path / compiled_build.COMPILED_BUILD_DIR):
        (home / "argosy/node").mkdir(parents=True)
        (home / "argosy/node/__init__.py").write_text("")
        (home / "argosy/node/host.py").write_text("one")
    (tmp_path / compiled_build.COMPILED_BUILD_DIR / f"argosy/node/host{EXTENSION_SUFFIXES[0]}").write_text("")
    return tmp_path, begun


def test_the_command_begins_anew_in_the_compiled_form(clone):
    home, begun = clone
    compiled_build.exec_compiled_build(home)
    ((command, environment),) = begun
    assert command[1:] == ["-m", "argosy.bench", "kv", "--read"]
    assert environment["PYTHONPATH"].split(os.pathsep)[0] == str(home / compiled_build.COMPILED_BUILD_DIR)
    assert environment["PYTHONSAFEPATH"] == "1", "else the clone's own modules come first"


@pytest.mark.parametrize("source", ["host.py", "new.py"])
def test_a_form_of_other_sources_is_not_measured_and_that_is_said(clone, capsys, source):
    home, begun = clone
    (home / "argosy/node" / source).write_text("another")
    compiled_build.exec_compiled_build(home)
    assert not begun
    assert "make compiled" in capsys.readouterr().err


def test_plain_python_is_measured_where_that_is_wanted_or_nothing_else_is_there(clone, capsys, monkeypatch):
    home, begun = clone
    monkeypatch.setenv(compiled_build.INTERPRETED_ENV_VAR, "1")
    compiled_build.exec_compiled_build(home)
    monkeypatch.delenv(compiled_build.INTERPRETED_ENV_VAR)
    # of another Python
    next((home / compiled_build.COMPILED_BUILD_DIR / "argosy/node").glob(f"host{EXTENSION_SUFFIXES[0]}")).unlink()
    compiled_build.exec_compiled_build(home)
    compiled_build.exec_compiled_build(Path(home / "elsewhere"))
    assert not begun
    assert not capsys.readouterr().err
