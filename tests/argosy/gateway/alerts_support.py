"""The helpers that test_alerts.py shares with other tests."""

import shutil
import subprocess
from pathlib import Path

import pytest

PAGE = Path(__file__).parents[3] / "docs/reference/monitoring.md"
GUIDE = PAGE.read_text().partition("\n## Sessions and statements\n")[0]  # The alerts and the metrics come first.


def promtool(*arguments, stdin=""):
    if shutil.which("promtool") is None:
        pytest.skip("promtool is not on the PATH")
    done = subprocess.run(["promtool", *arguments], input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
