"""Tests of child processes whose interpreter prints, hangs, or is not Python."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from argosy.node.base.child_process import child_environment
from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import SnapshotExported
from argosy.node.storage.state import writer_client
from argosy.node.storage.state.store import StateStore
from tests.node.support.state_helpers import FULL_SPAN, apply_entry, expected_rows, no_inline_export, scan_all, wait_for


def test_interpreter_startup_output_does_not_break_child_processes(tmp_path: Path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text("import sys\nprint('hello')\nsys.stdin.read()\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")
    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)
    state = StateStore(tmp_path / "state", print)
    apply_entry(state, 1, b"mark")
    state.wait_flushed()
    state.export_snapshot(1, 1, *FULL_SPAN)
    (exported,) = [each for each in wait_for(state, SnapshotExported) if isinstance(each, SnapshotExported)]
    state.restore(1, 1, b"mark", *FULL_SPAN, exported.chunks)
    state.wait_flushed()
    assert scan_all(state) == expected_rows(1)
    state.close()


@pytest.mark.parametrize(
    ("executable", "cause"),
    [
        ("/bin/true", "`/bin/true -m argosy.node.storage.state.writer_process` ended with status 0"),
        ("/bin/false", "`/bin/false -m argosy.node.storage.state.writer_process` ended with status 1"),
        ("/nowhere/python", "/nowhere/python cannot be run"),
        ("", "sys.executable is ''"),
        (None, "sys.executable is None"),
    ],
)
def test_error_names_executable_that_is_not_python(tmp_path: Path, monkeypatch, executable, cause):
    descriptors = len(os.listdir("/dev/fd"))
    monkeypatch.setattr(sys, "executable", executable)
    with pytest.raises(DiskError, match="must be a Python interpreter") as raised:
        StateStore(tmp_path, print)
    assert cause in str(raised.value)
    assert len(os.listdir("/dev/fd")) <= descriptors


def test_frozen_application_is_not_run_as_interpreter(tmp_path: Path, monkeypatch):
    monkeypatch.setattr(sys, "executable", "/bin/true")
    monkeypatch.setattr(sys, "frozen", True, raising=False)
    with pytest.raises(DiskError, match="/bin/true is a frozen application"):
        StateStore(tmp_path, print)


def test_unresponsive_executable_is_killed_at_deadline(tmp_path: Path, monkeypatch):
    executable_path = tmp_path / "silent"
    executable_path.write_text("#!/bin/sh\nsleep 600\n")
    executable_path.chmod(0o700)
    with monkeypatch.context() as patch:
        patch.setattr(sys, "executable", str(executable_path))
        patch.setattr(writer_client, "START_TIMEOUT_SECONDS", 0.1)
        with pytest.raises(DiskError, match=r"did not respond within 0\.1 s"):
            StateStore(tmp_path / "state", print)
    StateStore(tmp_path / "state", print).close()  # This would block if a surviving process held the writer's lock.


def test_pipes_work_without_standard_streams(tmp_path: Path):
    script = (
        "import os, sys\n"
        "from argosy.node.storage.state.store import StateStore\n"
        "os.closerange(0, 3)\n"
        "StateStore(sys.argv[1], print).close()"
    )
    assert subprocess.run([sys.executable, "-c", script, str(tmp_path)], timeout=120, check=False).returncode == 0


def test_backport_beside_argosy_does_not_replace_the_standard_library(tmp_path: Path):
    (tmp_path / "fractions.py").write_text("raise ImportError('this backport is for Python 2')")
    (tmp_path / "neighbor.py").write_text("import fractions")
    assert subprocess.run([sys.executable, "-m", "neighbor"], env=child_environment(tmp_path)).returncode == 0
