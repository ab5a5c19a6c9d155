"""The errors for an installation in which sqlglot is missing, or is its compiled build."""

import subprocess
import sys
from importlib.machinery import EXTENSION_SUFFIXES

import pytest
import sqlglot

from argosy.sql.parser.conversion import require_interpreted_sqlglot


def test_the_shell_names_the_extra(tmp_path):
    program = "import sys; sys.modules['sqlglot'] = None; from argosy.cli import main; main()"
    command = [sys.executable, "-c", program, "sql", "--data", str(tmp_path / "data"), "-c", "SELECT 1"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 1
    assert "SQL needs the `sql` extra" in result.stderr


def test_the_compiled_build_is_named(tmp_path, monkeypatch):
    require_interpreted_sqlglot()
    (tmp_path / f"parser{EXTENSION_SUFFIXES[0]}").touch()
    monkeypatch.setattr(sqlglot, "__path__", [str(tmp_path)])
    monkeypatch.delitem(sys.modules, "sqlglot.parser")
    with pytest.raises(ImportError, match="pip uninstall sqlglotc"):
        require_interpreted_sqlglot()
