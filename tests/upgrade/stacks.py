"""The stacks of the processes of a failed run."""

import os
import signal
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import child_pids
from argosy.bench.results.errors import BenchFailed
from tests.production.release import Release

SITE = Path(__file__).with_name("site")
ANSWER_SECONDS_MAX = 10.0


def with_stacks(release: Release, folder: Path) -> Release:
    """Return a release whose processes can write their stacks to `folder`."""
    path = os.pathsep.join((str(SITE), release.environment["PYTHONPATH"]))
    return replace(release, environment=release.environment | {"PYTHONPATH": path, "STACKS_FOLDER": str(folder)})


def save_stacks(roots: list[int], folder: Path) -> None:
    """Have these processes and their descendants write their stacks. Those that do not answer are left out."""
    folder.mkdir()
    pending = list(roots)
    files = []
    while pending:
        pid = pending.pop()
        with suppress(OSError):
            pending += child_pids(pid)
            os.kill(pid, signal.SIGURG)
            files.append(folder / f"{pid}.txt")
    with suppress(BenchFailed):
        wait_for("the stacks", lambda: all(file.exists() for file in files), ANSWER_SECONDS_MAX)
