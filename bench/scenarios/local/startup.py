"""`argosy bench startup`: the time of a short program, from the start of its interpreter to its exit."""

import os
import resource
import subprocess
import tempfile
import time
from collections.abc import Iterator
from statistics import median

from argosy.bench.harness.release import Release, releases
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow

OPEN_WRITE_CLOSE = """import argosy, sys
with argosy.open(sys.argv[1]) as db:
    db["key"] = "value"
"""
# The interpreter's arguments, which the path of a new data directory follows.
PROGRAMS = {
    "open-write-close": ("-c", OPEN_WRITE_CLOSE),
    "sql-command": ("-m", "argosy.cli", "sql", "-c", "SELECT 1", "--data"),
}
PROGRAM_SECONDS_MAX = 120.0


def run(runs: int, baseline: str | None, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield the medians of each program and release, and with a baseline the ratios of the times."""
    compared = releases(baseline)
    with tempfile.TemporaryDirectory(prefix="argosy-", dir=os.environ.get("ARGOSY_BENCH_DIR")) as directory:
        for operation, arguments in PROGRAMS.items():
            rounds = []
            for number in range(runs + 1):  # The first round writes the bytecode, and is not counted.
                progress(f"startup: {operation}, run {number} of {runs}")
                rounds.append([_measure(each, arguments, directory) for each in compared])
            by_release = list(zip(*rounds[1:], strict=True))
            for release, results in zip(compared, by_release, strict=True):
                yield _row({"peer": release.name}, operation, results)
            if baseline is not None:
                ratios = [(ours[0] / theirs[0], ours[1] / theirs[1]) for ours, theirs in rounds[1:]]
                yield _row({"ratio": "argosy/baseline"}, operation, tuple(ratios))


def _measure(release: Release, arguments: tuple[str, ...], directory: str) -> tuple[float, float]:
    """Return the seconds of one run, and the CPU seconds of its processes.

    The bytecode is cached as after an installation, whatever the environment says. Compiling would double the time.
    """
    environment = release.environment | {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": f"{directory}/bytecode"}
    command = release.command(*arguments, tempfile.mkdtemp(dir=directory))
    cpu_before, started = _children_cpu_seconds(), time.perf_counter()
    done = subprocess.run(command, env=environment, capture_output=True, timeout=PROGRAM_SECONDS_MAX, check=False)
    seconds = time.perf_counter() - started
    if done.returncode:
        raise BenchFailed(f"the program of {release.name} failed: {done.stderr.decode().strip()[-2000:]}")
    return seconds, _children_cpu_seconds() - cpu_before


def _children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def _row(identity: ResultRow, operation: str, results: tuple[tuple[float, float], ...]) -> ResultRow:
    runs = {name: [round(each[index], 3) for each in results] for index, name in enumerate(("seconds", "cpu_seconds"))}
    medians = {name: round(median(values), 3) for name, values in runs.items()}
    spread = {"seconds_min": min(runs["seconds"]), "seconds_max": max(runs["seconds"])}
    return identity | {"operation": operation, "shape": {}} | medians | spread | {"runs": runs}
