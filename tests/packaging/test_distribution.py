"""A wheel that is built from the sdist holds ordinary files, and works outside the checkout."""

import os
import shutil
import subprocess
import sys
import zipfile
from importlib.metadata import PathDistribution
from pathlib import Path

import pytest

from tests.tidy.sources import LINKED_FOLDERS, PACKAGES, modules

ROOT = Path(__file__).resolve().parents[2]


def build(kind: str, source: Path, output: Path) -> Path:
    """Run one hook of the build backend, and return the file that it builds."""
    code = f"import sys; sys.path.insert(0, 'argosy/building'); import backend; backend.build_{kind}({str(output)!r})"
    done = subprocess.run([sys.executable, "-c", code], cwd=source, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    (path,) = output.iterdir()
    return path


@pytest.fixture(scope="module")
def installed(tmp_path_factory) -> Path:
    """Return a directory with the unpacked wheel."""
    work = tmp_path_factory.mktemp("distribution")
    for folder in PACKAGES:
        ignore = shutil.ignore_patterns("__pycache__")
        shutil.copytree(ROOT / folder, work / "clone" / folder, symlinks=True, ignore=ignore)
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, work / "clone")
    subprocess.run(["tar", "-xzf", build("sdist", work / "clone", work / "sdist")], cwd=work, check=True)
    (source,) = work.glob("argosy-*")
    with zipfile.ZipFile(build("wheel", source, work / "wheel")) as wheel:
        wheel.extractall(work / "site")
    return work / "site"


def run_python(installed: Path, directory: Path, *arguments: str) -> str:
    environment = {**os.environ, "PYTHONPATH": str(installed)}
    command = [sys.executable, *arguments]
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_wheel_works_beside_user_modules(installed, tmp_path):
    """One test, so that the workers of a parallel run build the wheel only once."""
    top_level = {path.name for path in installed.iterdir() if path.suffix != ".dist-info"}
    assert top_level == {"argosy"}
    assert len(list((installed / "argosy").rglob("*.py"))) == len(list(modules(ROOT, *PACKAGES)))
    for pattern in ("argosy/gateway/http/alerts.yml", "argosy/gateway/http/console/static/*"):
        assert {each.name for each in installed.glob(pattern)} == {each.name for each in ROOT.glob(pattern)} != set()

    assert run_python(installed, tmp_path, "-m", "argosy.bench", "--help").startswith("Usage: argosy bench")
    assert "docs/reference/sql-statements.md" in run_python(installed, tmp_path, "-m", "pydoc", "argosy.sql")

    (metadata,) = installed.glob("*.dist-info")
    dialects = PathDistribution(metadata).entry_points.select(group="sqlalchemy.dialects")
    assert {each.name: each.load().name for each in dialects} == {"argosy": "argosy", "argosy.dbapi": "argosy"}

    for name in LINKED_FOLDERS:
        (tmp_path / f"{name}.py").write_text(f"raise SystemExit('imported the user module {name}')")
    (tmp_path / "program.py").write_text(
        "import argosy.dbapi\n"
        "connection = argosy.dbapi.connect('./data')\n"
        "print(argosy.__file__, connection.execute('SELECT 1 + 1').fetchall())\n"
        "connection.close()\n"
    )
    assert run_python(installed, tmp_path, "program.py") == f"{installed / 'argosy/__init__.py'} [(2,)]\n"
