"""A loop over seeds that stops at the first failure, and prints the result as one line of JSON.

    python -m tests.mutants.sweep SECONDS DISK SEED WORKLOAD …        DISK is `files` or `simulated`

SEED is tried first. A WORKLOAD may also name one of the `scenarios`, or a search of `tests/explore`, which runs once.

The command runs in a patched copy of the source. A seed fails if it hangs or raises an exception. `AttributeError`,
`ImportError`, `NameError` and `TypeError` do not count, because they indicate an outdated patch.
"""

import itertools
import json
import signal
import sys
import time
from collections.abc import Sequence
from math import inf
from types import FrameType

from argosy.testing.runner.simulation import Simulation
from argosy.testing.workloads import WORKLOADS
from tests.explore.forking import Failure, explore_once
from tests.explore.raft_bounds import SEARCHES
from tests.explore.raft_states import search
from tests.mutants.mutant import EXPLORE
from tests.mutants.seeds import FIRST_SEED

SEED_SECONDS_MAX = 120  # CPU time. A seed normally takes two or three seconds, or 15 with the `sql` workload.
OUTDATED_PATCH_ERRORS = (AttributeError, ImportError, NameError, TypeError)


class SeedTimeout(Exception):
    """A seed did not finish within its CPU time limit."""


def sweep(seconds: float, workloads: Sequence[str], files: bool, likely_seed: int = FIRST_SEED) -> dict[str, object]:
    """Return the first failure, with the number of seeds and the CPU time used. `found` is empty if no seed failed."""
    started_at, count = time.process_time(), 0
    other_seeds = (seed for seed in itertools.count(FIRST_SEED) if seed != likely_seed)
    runs_max = len(workloads) if all(each.startswith(EXPLORE) for each in workloads) else inf
    while not count or (count < runs_max and time.process_time() - started_at < seconds):
        seed = next(other_seeds) if count else likely_seed
        workload = workloads[(seed - FIRST_SEED) % len(workloads)]
        count += 1
        failure = _failure(seed, workload, files)
        if failure:
            return {
                "found": failure,
                "at": f"{workload} {seed}",
                "seed": seed,
                "seeds": count,
                "seconds": time.process_time() - started_at,
            }
    return {"found": "", "at": "", "seeds": count, "seconds": time.process_time() - started_at}


def _failure(seed: int, workload: str, files: bool) -> str:
    signal.setitimer(signal.ITIMER_PROF, SEED_SECONDS_MAX)
    try:
        if workload in WORKLOADS:
            Simulation(seed, workload, files=files).run()
        elif workload.startswith(EXPLORE):
            _explore(workload.removeprefix(EXPLORE))
        else:
            from tests.mutants.scenarios import SCENARIOS  # This import takes as long as a typical seed.

            SCENARIOS[workload](seed)
    except OUTDATED_PATCH_ERRORS:
        raise  # The patch uses an outdated name or signature, which is not a detection.
    except Exception as error:
        name = type(error).__name__
        return f"{name}: {error}".split("\n", 1)[0][:200]
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    return ""


def _explore(name: str) -> None:
    if name in SEARCHES:
        search(name)
        return
    try:
        explore_once(name)
    except Failure as failure:
        if issubclass(failure.kind, OUTDATED_PATCH_ERRORS):
            raise failure.kind(failure) from None
        raise


def _on_timeout(_: int, __: FrameType | None) -> None:
    raise SeedTimeout(f"the seed did not finish within {SEED_SECONDS_MAX} s")


if __name__ == "__main__":
    signal.signal(signal.SIGPROF, _on_timeout)
    print(
        json.dumps(sweep(float(sys.argv[1]), sys.argv[4:], files=sys.argv[2] == "files", likely_seed=int(sys.argv[3])))
    )
