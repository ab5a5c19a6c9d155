"""Checks the README's trace against the product, and runs its commands with only the extras that it installs."""

import re
import shlex
import subprocess
import tomllib
import venv
from importlib.metadata import distribution

import pytest
from packaging.requirements import Requirement

import argosy.testing
from tests.docs.examples_support import PAGES, PYTHON_BLOCK, ROOT

README = PAGES["README.md"]
REQUEST = re.compile(r"^( *[a-z ]+?) +(data|control) +\d", re.MULTILINE)
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]


def dependencies(name, extras):
    """Yield the names of the other packages that pip installs for a package with these extras."""
    if name == "argosy":
        lines = PROJECT["dependencies"] + [line for each in extras for line in PROJECT["optional-dependencies"][each]]
    else:
        yield name
        lines = distribution(name).requires or []
    for required in map(Requirement, lines):
        if not required.marker or any(required.marker.evaluate({"extra": each}) for each in ("", *extras)):
            yield from dependencies(required.name, required.extras)


@pytest.fixture
def python(tmp_path):
    """Return a function that runs Python in a new virtual environment, with the packages that the README installs."""
    extras = re.search(r"^pip install .*\[(.*)\]", README, re.MULTILINE)[1].split(",")
    venv.create(tmp_path / "venv", symlinks=True)
    (site,) = tmp_path.glob("venv/lib/*/site-packages")
    (site / "argosy.pth").write_text(str(ROOT))
    packages = map(distribution, set(dependencies("argosy", extras)))
    folders = {path.parts[0]: each.locate_file(path.parts[0]) for each in packages for path in each.files}
    for name in folders.keys() - {"..", "__pycache__"}:
        (site / name).symlink_to(folders[name])

    def run(*arguments):
        command = [tmp_path / "venv/bin/python", *arguments]
        return subprocess.check_output(command, cwd=tmp_path, text=True, timeout=600)

    return run


def command_words(name):
    return shlex.split(re.search(rf"^argosy {name} .*", README, re.MULTILINE)[0])


def test_the_transfer_sends_the_requests_of_the_trace():
    namespace = {}
    exec(PYTHON_BLOCK.search(README)[1].partition("\nwith ")[0], namespace)
    with argosy.testing.cluster(nodes=3, seed=2) as cluster:
        db = cluster.database
        cluster.split("bob")
        cluster.run_for(5)
        db["alice"] = "100"
        db["bob"] = "20"
        db.run(namespace["transfer"], "alice", "bob", 0)  # The first transfer also has to find its routes.
        cluster.run_for(1)
        with db.trace() as trace:
            db.run(namespace["transfer"], "alice", "bob", 30)
    assert REQUEST.findall(str(trace)) == REQUEST.findall(README) != [], f"the trace is now:\n{trace}"


def test_the_first_program_and_the_sql_command_share_a_directory(python):
    python("-c", PYTHON_BLOCK.search(README)[1])
    assert "fig" in python("-m", *command_words("sql"))


def test_the_gateways_that_the_benchmark_suite_starts_are_installed(python):
    imports = "from argosy.gateway.process.protocols import PROTOCOLS"
    assert (
        python("-c", f"{imports}; print(PROTOCOLS['pg'].is_installed, PROTOCOLS['etcd'].is_installed)") == "True True\n"
    )


@pytest.mark.long
def test_the_benchmark_draws_its_plot(python, tmp_path):
    shorter = ["--nodes", "1,3", "--ranges", "2", "--runs", "1", "--seconds", "0.5", "--keep-going"]
    python("-m", *command_words("bench"), *shorter)
    assert (tmp_path / "scaling.png").read_bytes().startswith(b"\x89PNG")
