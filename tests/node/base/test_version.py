"""Tests of `argosy.__version__` in a clone and in an installation."""

import tomllib
from importlib import metadata
from pathlib import Path

import argosy
from argosy.node.base import version

PROJECT = tomllib.loads((Path(__file__).resolve().parents[3] / "pyproject.toml").read_text("utf-8"))["project"]


def test_version_is_that_of_the_project():
    assert argosy.__version__ == PROJECT["version"] and "__version__" in dir(argosy)


def test_only_its_own_project_file_precedes_the_installed_metadata(tmp_path, monkeypatch):
    monkeypatch.setattr(version, "__file__", str(tmp_path / "argosy" / "node" / "base" / "version.py"))
    monkeypatch.setattr(metadata, "version", lambda name: "7")
    assert version.find_version() == "7"
    for name, expected in (("other", "7"), ("argosy", "8")):
        (tmp_path / "pyproject.toml").write_text(f"[project]\nname = '{name}'\nversion = '8'")
        assert version.find_version() == expected
