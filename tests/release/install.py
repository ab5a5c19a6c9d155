"""Installs the last commit into a new environment as a user would, and runs the tutorial and the demo on it."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import click

ROOT = Path(__file__).resolve().parents[2]
EXTRAS = "demo,sql,http,etcd,postgres,sqlalchemy,s3"
TEST_PACKAGES = ("pytest", "pytest-trio", "hypothesis", "psycopg[binary]")


@click.command()
@click.argument("source", type=click.Choice(["wheel", "git"]))
def main(source: str) -> None:
    """Check an installation. It gets the newest dependencies, not the locked ones."""
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    with tempfile.TemporaryDirectory(prefix="argosy-install-") as name:
        directory = Path(name)
        programs = directory / "venv/bin"

        def run(*command) -> None:
            subprocess.run(command, cwd=directory, env=environment, check=True)

        run(sys.executable, "-m", "venv", "venv")
        url = f"git+{ROOT.as_uri()}"
        if source == "wheel":
            run(programs / "pip", "wheel", "--no-deps", url)
            (wheel,) = directory.glob("*.whl")
            url = wheel.as_uri()
        run(programs / "pip", "install", f"argosy[{EXTRAS}] @ {url}")
        run(programs / "argosy", "demo")

        # The directory gets the tests but no source, so they can only import the installed package.
        run(programs / "pip", "install", *TEST_PACKAGES)
        for folder in ("tests", "docs", "examples"):
            shutil.copytree(ROOT / folder, directory / folder, ignore=shutil.ignore_patterns("__pycache__"))
        for file in (ROOT / "pyproject.toml", *ROOT.glob("*.md")):
            shutil.copy(file, directory)
        run(programs / "python", "-m", "pytest", "tests/live/test_tutorial.py")


if __name__ == "__main__":
    main()
