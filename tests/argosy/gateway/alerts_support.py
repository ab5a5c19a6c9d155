"""The helpers that test_alerts.py shares with other tests."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.docs.generated import expand

DOCS = Path(__file__).parents[3] / "docs" / "reference"
GUIDE = (DOCS / "monitoring.md").read_text() + expand((DOCS / "metrics.md").read_text())


def promtool(*arguments, stdin=""):
    if shutil.which("promtool") is None:
        pytest.skip("promtool is not on the PATH")
    done = subprocess.run(["promtool", *arguments], input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
