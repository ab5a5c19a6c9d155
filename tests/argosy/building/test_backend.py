"""Tests of the build backend for compiled wheels."""

import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
COMPILE = """
import sys
sys.path.insert(0, "argosy/building")
import backend
from mypyc.build import mypycify
modules = backend.compiled_modules()
print(len(modules), len(mypycify([*backend.MYPYC_OPTIONS, *modules], target_dir=sys.argv[1])))
"""


def test_mypyc_accepts_all_compiled_modules(tmp_path: Path) -> None:
    """The test stops before the C compiler runs, because not every machine has one."""
    pytest.importorskip("mypyc")
    result = subprocess.run(
        (sys.executable, "-c", COMPILE, str(tmp_path)), cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    modules, extensions = map(int, result.stdout.split()[-2:])
    assert extensions == modules + 1 > 100, "expected one extension per module, plus the shared library"
