"""`import argosy` says clearly why it cannot work."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


def run_python(*arguments: str, path: str = "") -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "PYTHONPATH": path} if path else dict(os.environ)
    command = [sys.executable, *arguments]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False, cwd="/")


@pytest.mark.parametrize("name", ["node", "ranges", "txn", "bench"])
def test_a_foreign_package_that_shadows_ours_is_named(tmp_path, name):
    (tmp_path / name).mkdir()
    (tmp_path / name / "__init__.py").write_text("")
    done = run_python("-c", "import argosy", path=f"{tmp_path}{os.pathsep}{ROOT}")
    assert done.returncode == 1
    last = done.stderr.splitlines()[-1]
    assert last.startswith(f"ImportError: argosy needs its own package '{name}'")
    assert str(tmp_path / name) in last


def test_a_foreign_module_that_shadows_ours_is_named(tmp_path):
    (tmp_path / "node.py").write_text("")
    done = run_python("-c", "import argosy", path=f"{tmp_path}{os.pathsep}{ROOT}")
    assert f"finds 'node' at {tmp_path / 'node.py'}" in done.stderr.splitlines()[-1]


def test_the_bench_is_ours_whatever_lies_in_the_working_directory(tmp_path):
    for name in ("bench.py", "node.py"):
        (tmp_path / name).write_text("print('a stranger')")
    code = f"import os; os.chdir({str(tmp_path)!r}); from argosy.cli import main; main(['bench', '--help'])"
    assert run_python("-P", "-c", code, path=str(ROOT)).stdout.startswith("Usage: python -m bench ")


def test_without_asserts_it_does_not_run():
    done = run_python("-O", "-c", "import argosy", path=str(ROOT))
    assert done.returncode == 1
    assert "does not run under python -O" in done.stderr.splitlines()[-1]


def test_the_import_is_light():
    code = "import argosy, sys; print([name for name in ('trio', 'rich', 'lmdb', 'click') if name in sys.modules])"
    assert run_python("-c", code, path=str(ROOT)).stdout == "[]\n"


def test_a_plain_program_does_without_trio(tmp_path):
    code = f"import argosy, sys\nwith argosy.open({str(tmp_path / 'data')!r}): print('trio' in sys.modules)"
    assert run_python("-c", code, path=str(ROOT)).stdout == "False\n"
    code = "import argosy.cli.orders, sys; print('trio' in sys.modules)"
    assert run_python("-c", code, path=str(ROOT)).stdout == "False\n"


@pytest.mark.parametrize("statement", ["import argosy", "import argosy.dbapi", "runpy.run_module('argosy')"])
def test_windows_is_refused_before_a_posix_module_is_missed(statement):
    code = f"import runpy, sys; sys.platform = 'win32'; sys.modules['fcntl'] = None; {statement}"
    done = run_python("-c", code, path=str(ROOT))
    assert done.returncode == 1
    assert done.stderr.splitlines()[-1].startswith("ImportError: argosy does not run on Windows")
