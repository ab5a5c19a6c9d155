"""The helpers that test_import.py shares with other tests."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def run_python(*arguments: str, path: str = "") -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "PYTHONPATH": path} if path else dict(os.environ)
    command = [sys.executable, *arguments]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False, cwd="/")


def make_lazy(monkeypatch, module, source: str, name: str) -> None:
    """Undo the resolution of a module's `lazy from source import name`."""
    namespace = {"__name__": module.__name__}
    exec(f"lazy from {source} import {name}", namespace)
    monkeypatch.setitem(vars(module), name, namespace[name])
