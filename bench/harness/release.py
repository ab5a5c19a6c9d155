"""Runs nodes and clients of any installed release of Argosy, so that a benchmark can compare two of them.

Releases differ in their wire protocol and their modules. The client of a `ReleaseCluster` is therefore a script that
runs under the release's own interpreter, and uses only the public API and the command line.
"""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.errors import BenchFailed
from argosy.node.base.child_process import child_environment

IMPORT_SECONDS_MAX = 60.0


@dataclass(frozen=True, slots=True)
class Release:
    """An installation of Argosy: its name in result rows, its interpreter, and the environment that finds it."""

    name: str
    python: str
    environment: dict[str, str]

    def command(self, *arguments: str) -> list[str]:
        """Return the interpreter's command line. `-P` keeps a clone in the working directory from being imported."""
        return [self.python, "-P", *arguments]


def releases(baseline: str | None) -> list[Release]:
    """Return this release, followed by the one that is installed for the interpreter `baseline`. Raises BenchFailed."""
    current = Release("argosy", sys.executable, child_environment())
    if baseline is None:
        return [current]
    other = Release("baseline", baseline, {name: text for name, text in os.environ.items() if name != "PYTHONPATH"})
    try:
        command = other.command("-c", "import argosy")
        subprocess.run(command, env=other.environment, check=True, capture_output=True, timeout=IMPORT_SECONDS_MAX)
    except OSError, subprocess.SubprocessError:
        raise BenchFailed(
            f"{baseline} cannot import argosy; pass the Python interpreter of an environment where it is installed"
        ) from None
    return [current, other]


class ReleaseCluster(ProcessCluster):
    """Node processes of one release. Use `run_script` in place of the inherited admin requests."""

    def __init__(self, release: Release) -> None:
        super().__init__()
        self._release = release
        self._program = release.command("-m", "argosy.cli")
        self._environment = release.environment

    def run_script(self, script: Path, **arguments: Any) -> Any:
        """Run a client script, and return the JSON value that it prints. Raises BenchFailed.

        Its only argument is a JSON object with `arguments` and the cluster's `address`.
        """
        command = self._release.command(str(script), json.dumps(arguments | {"address": self.address()}))
        done = subprocess.run(command, env=self._release.environment, capture_output=True, text=True, check=False)
        if done.returncode:
            raise BenchFailed(f"the client of {self._release.name} failed: {done.stderr.strip()[-2000:]}")
        return json.loads(done.stdout)
