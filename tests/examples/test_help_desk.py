"""The help desk in examples/ runs, and lists its tickets in pages."""

import runpy
import sys
from pathlib import Path


def test_help_desk(capsys, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["help_desk.py"])
    runpy.run_path(str(Path(__file__).resolve().parents[2] / "examples/help_desk/help_desk.py"), run_name="__main__")
    pages = ["No paper (unassigned), No network (unassigned)", "No sound (night shift)"]
    assert capsys.readouterr().out.splitlines() == ["3 open tickets", *pages]
