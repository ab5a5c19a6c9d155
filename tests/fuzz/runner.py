"""Runs the cases of one target in a child process, so that a crash, a hang or a huge allocation is reported too."""

import faulthandler
import multiprocessing
import resource
import signal
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any

# The limit is on CPU time, so a busy machine does not make a case fail.
CASE_CPU_SECONDS_MAX = 20.0
ADDRESS_SPACE_BYTES_MAX = 1 << 30
PROGRESS_SECONDS = 2.0


@dataclass(frozen=True)
class Result:
    """The number of cases that passed, and why the next one failed. `failure` is empty if none did."""

    passed: int
    failure: str


def run(
    target: Callable[[Random, Path], None],
    seed: int,
    cases: int,
    progress: Callable[[int], None] = lambda passed: None,
    case_cpu_seconds: float = CASE_CPU_SECONDS_MAX,
    start_method: str = "forkserver",
) -> Result:
    """Run the cases `seed`, `seed + 1` and so on until one fails, or `cases` have passed."""
    context = multiprocessing.get_context(start_method)
    context.set_forkserver_preload(["tests.fuzz.targets"])  # The import takes longer than many runs.
    passed = context.RawValue("q", 0)
    with tempfile.TemporaryDirectory(prefix="argosy-fuzz-") as scratch:
        arguments = target, range(seed, seed + cases), case_cpu_seconds, Path(scratch), passed
        child = context.Process(target=_run_cases, args=arguments)
        child.start()
        try:
            child.join(PROGRESS_SECONDS)
            while child.exitcode is None:
                progress(passed.value)
                child.join(PROGRESS_SECONDS)
        finally:
            child.kill()
            child.join()
    return Result(passed.value, _describe_exit(child.exitcode, case_cpu_seconds))


def _describe_exit(status: int, case_cpu_seconds: float) -> str:
    if status == -signal.SIGPROF:
        return f"used more than {case_cpu_seconds:g} s of CPU time"
    if status < 0:
        return f"crashed with {signal.Signals(-status).name}"
    return "raised the exception above" if status else ""


def _run_cases(target: Any, seeds: range, case_cpu_seconds: float, scratch: Path, passed: Any) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # The parent ends this process.
    faulthandler.enable()
    faulthandler.register(signal.SIGPROF, chain=True)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if sys.platform == "linux":
        resource.setrlimit(resource.RLIMIT_AS, (ADDRESS_SPACE_BYTES_MAX, ADDRESS_SPACE_BYTES_MAX))
    for seed in seeds:
        signal.setitimer(signal.ITIMER_PROF, case_cpu_seconds)
        target(Random(seed), scratch)
        passed.value += 1
    signal.setitimer(signal.ITIMER_PROF, 0)
