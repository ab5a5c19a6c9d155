"""Every program in examples/coordination runs, and its own checks hold."""

import runpy
import sys
from pathlib import Path

import pytest

FOLDER = Path(__file__).resolve().parents[2] / "examples" / "coordination"
EXPECTED = {
    "live_config.py": "limits: 100 500",
    "paused_holder.py": "the paused holder's write was refused",
    "primary_standby.py": "server-a refuses to serve",
    "work_queue.py": "order 0 is delivered again",
}


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.py")), ids=lambda path: path.stem)
def test_example_runs_and_is_in_the_readme(path, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", [str(path)])
    runpy.run_path(str(path), run_name="__main__")
    assert EXPECTED[path.name] in capsys.readouterr().out.splitlines()
    assert f"({path.name})" in (FOLDER / "README.md").read_text()
