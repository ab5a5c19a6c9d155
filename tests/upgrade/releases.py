"""Installations of earlier commits, and the commands and cluster version of a release."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import click

from argosy.node.base.child_process import without_start_variables
from tests.production.release import Release

ROOT = Path(__file__).resolve().parents[2]
EXTRAS = "http,etcd,postgres"
PRINT_VERSION = "from argosy.node.protocol.versions import CLUSTER_VERSIONS; print(CLUSTER_VERSIONS.highest)"
PRINT_COMMANDS = """
import click
from argosy.cli import main

def visit(command, *words):
    is_group = isinstance(command, click.Group)
    if not is_group or command.invoke_without_command:
        print(*words)
    context = click.Context(command)
    for name in command.list_commands(context) if is_group else ():
        visit(command.get_command(context, name), *words, name)

visit(main)
"""


def install(revision: str, cache: Path, extras: str = EXTRAS) -> Release:
    """Return the release of a commit, with the dependencies that it has locked. Only the first call installs it."""
    resolve = ["git", "rev-parse", "--verify", "--quiet", "--short=12", "--end-of-options", f"{revision}^{{commit}}"]
    commit = subprocess.run(resolve, cwd=ROOT, capture_output=True, text=True).stdout.strip()
    if not commit:
        raise click.UsageError(f"this clone has no commit {revision}; if it is shallow, run `git fetch --unshallow`")
    folder = cache.absolute() / commit
    # The clients import the tests of this tree, but not the source beside them. This folder is created last.
    links = folder / "links"
    release = Release(revision, str(folder / "bin/python"), without_start_variables() | {"PYTHONPATH": str(links)})
    if (links / "tests").resolve() == ROOT / "tests":
        return release
    click.echo(f"installing {revision} into {folder}")
    shutil.rmtree(folder, ignore_errors=True)
    subprocess.run([sys.executable, "-m", "venv", folder], check=True)
    with tempfile.TemporaryDirectory(prefix="argosy-source-") as source:
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
        subprocess.run(["tar", "-xf", "-"], input=archive, cwd=source, check=True)
        pip = release.command("-m", "pip", "install", "--quiet", "--disable-pip-version-check")
        pip += ["--constraint=.ci/constraints.txt", f".[{extras}]"]
        subprocess.run(pip, cwd=source, env=release.environment, check=True)
    links.mkdir()
    (links / "tests").symlink_to(ROOT / "tests")
    return release


def highest_version(release: Release) -> int:
    return int(_output(release, PRINT_VERSION))


def command_names(release: Release) -> set[str]:
    """Return all commands of a release, such as "auth user add"."""
    return set(_output(release, PRINT_COMMANDS).splitlines())


def _output(release: Release, program: str) -> str:
    return subprocess.check_output(release.command("-c", program), env=release.environment, text=True)
