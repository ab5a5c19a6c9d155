"""`argosy bench takeover`: the time for which a shared directory accepts no writes after its owner is killed.

A trial starts an owner, attaches to it, writes once, kills the owner with SIGKILL, and times the next write.
"""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import argosy
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, outage_row
from argosy.node.base.child_process import child_environment

WRITES = 200  # The owner has not flushed these when it is killed, so the takeover replays them.
TIMEOUT_SECONDS = 60.0
OWNER_PROGRAM = "import argosy, sys; db = argosy.open(sys.argv[1], shared=True); print(flush=True); sys.stdin.read()"


def run_trial(directory: Path, number: int) -> float:
    """Kill the directory's owner, and return the seconds until a write succeeds."""
    command = [sys.executable, "-c", OWNER_PROGRAM, str(directory)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=child_environment()) as owner:
        assert owner.stdout is not None, "the owner's output must be a pipe"
        if not owner.stdout.readline():
            raise BenchFailed(f"the owner of {directory} exited with status {owner.wait()}")
        with argosy.open(directory, shared=True, timeout=TIMEOUT_SECONDS) as db:
            for each in range(WRITES):
                db.put(b"%04d" % each, b"%d" % number)
            killed = time.monotonic()
            owner.kill()
            owner.wait()
            db.put(b"after", b"%d" % number)
            elapsed = time.monotonic() - killed
            if [value for _, value in db.scan()] != [b"%d" % number] * (WRITES + 1):
                raise BenchFailed("an acknowledged write was lost in the takeover")
    return elapsed


def run(trials: int, progress: ProgressFn) -> list[ResultRow]:
    """Run the trials and return their result row."""
    durations = []
    with tempfile.TemporaryDirectory(prefix="argosy-", dir=os.environ.get("ARGOSY_BENCH_DIR")) as directory:
        for number in range(trials):
            progress(f"takeover: trial {number + 1} of {trials}")
            durations.append(run_trial(Path(directory), number))
    return [outage_row("takeover", {"processes": 2}, durations)]
