"""What a compiled wheel is made of."""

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
print(len(backend.modules()), len(mypycify([*backend.OPTIONS, *backend.modules()], target_dir=sys.argv[1])))
"""


def test_the_compiler_takes_the_lower_floors(tmp_path: Path) -> None:
    """It stops before the C compiler begins, which not everybody has."""
    pytest.importorskip("mypyc")
    done = subprocess.run(
        (sys.executable, "-c", COMPILE, str(tmp_path)), cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    modules, extensions = map(int, done.stdout.split()[-2:])
    assert extensions == modules + 1 > 100, "one for each, and one that holds the code of all"
