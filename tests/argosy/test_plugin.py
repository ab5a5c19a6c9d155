"""Tests of the `argosy_cluster` fixture, run as a user would run it: in a separate pytest process."""

import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

TESTS = """
import argosy
import argosy.testing
import pytest
import trio

def test_plain(argosy_cluster):
    with argosy_cluster(nodes=3) as c:
        c.database["k"] = "v"
        assert c.seed == argosy_cluster.seed

def test_trio(argosy_cluster):
    async def main():
        async with argosy_cluster() as c:
            await c.database.put("k", "v")
            assert c.seed == argosy_cluster.seed
    trio.run(main)

def test_run(argosy_cluster):
    async def main(c):
        await trio.sleep(3600 * 0.001)
        return c.seed, len(c.nodes)
    assert argosy_cluster.run(main, nodes=1) == (argosy_cluster.seed, 1)

@pytest.mark.argosy_seed(42)
def test_mark(argosy_cluster):
    assert argosy_cluster.seed == 42

def test_fails(argosy_cluster):
    with argosy_cluster() as c:
        assert c.now < 0, f"now {c.now!r}"

def test_fails_without():
    assert False
"""


def run_pytest(path, *arguments):
    """Run pytest in `path`, away from this project's configuration, and return its output."""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "PYTEST_ADDOPTS": ""}
    command = [sys.executable, "-m", "pytest", "-p", "argosy.plugin", "-p", "no:cacheprovider", "--color=no"]
    result = subprocess.run(
        [*command, *arguments], cwd=path, env=environment, capture_output=True, text=True, timeout=900
    )
    return result.stdout + result.stderr


@pytest.fixture
def path(tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\nfilterwarnings = error\n", encoding="utf-8")
    (tmp_path / "test_it.py").write_text(TESTS, encoding="utf-8")
    return tmp_path


def seed_lines(output):
    return [line for line in output.splitlines() if line.startswith("seed ")]


@pytest.mark.long
def test_failure_prints_the_seed_that_replays_it(path):
    output = run_pytest(path, "--strict-markers")
    assert "2 failed, 4 passed" in output, output
    (line,) = seed_lines(output)
    seed, replay_arguments = line.removeprefix("seed ").split("; to replay: pytest ")
    assert replay_arguments == f"'test_it.py::test_fails' --argosy-seed={seed}"
    (failure_message,) = {
        part.split("AssertionError: ")[1] for part in output.splitlines() if "AssertionError: now" in part
    }
    replayed = run_pytest(path, "test_it.py::test_fails", f"--argosy-seed={seed}")
    assert failure_message in replayed
    assert seed_lines(replayed) == [line]
    assert failure_message not in run_pytest(path, "test_it.py::test_fails", f"--argosy-seed={int(seed) + 1}")


def test_plugin_is_registered_as_an_entry_point():
    project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    assert project["entry-points"]["pytest11"] == {"argosy.plugin": "argosy.plugin"}  # The name also works with `-p`.


def test_seed_option_overrides_the_marker(path):
    output = run_pytest(path, "test_it.py::test_mark", "--argosy-seed=43")
    assert "assert 43 == 42" in output
    (line,) = seed_lines(output)
    assert line.startswith("seed 43;")


@pytest.mark.long
def test_plugin_imports_the_simulator_only_when_used(path):
    (path / "test_it.py").write_text(
        "import sys\ndef test_it():\n    assert 'argosy.testing' not in sys.modules\n", encoding="utf-8"
    )
    assert "1 passed" in run_pytest(path)
