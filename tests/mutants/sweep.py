"""A loop over seeds that stops at the first failure, and prints the result as one line of JSON.

    python -m tests.mutants.sweep SEEDS DISK SEED WORKLOAD …        DISK is `files` or `simulated`

At most SEEDS seeds run, and SEED is the first. A WORKLOAD may also name one of the `scenarios`, or a search of
`tests/explore` or a directed test, which run once. Each kind is imported on use, since that takes as long as a seed.

The command runs in a patched copy of the source. A seed fails if it raises an exception. `AttributeError`,
`ImportError`, `NameError` and `TypeError` do not count, because they indicate an outdated patch. Neither does a seed
that never ends, because a slow machine would then detect more than a fast one.
"""

import gc
import itertools
import json
import os
import signal
import sys
import time
from collections.abc import Sequence
from types import FrameType

from tests.mutants.mutant import EXPLORE, TEST
from tests.mutants.seeds import FIRST_SEED

SEED_SECONDS_MAX = 900  # CPU time. A seed normally takes two or three seconds, or 15 with the `sql` workload.
OUTDATED_PATCH_ERRORS = (AttributeError, ImportError, NameError, TypeError)


def sweep(seeds_max: int, workloads: Sequence[str], files: bool, likely_seed: int = FIRST_SEED) -> dict[str, object]:
    """Return the first failure, with the number of seeds and the CPU time used. `found` is empty if no seed failed."""
    started_at, count = time.process_time(), 0
    other_seeds = (seed for seed in itertools.count(FIRST_SEED) if seed != likely_seed)
    needs_no_seed = all(each.startswith((EXPLORE, TEST)) for each in workloads)
    runs_max = min(seeds_max, len(workloads)) if needs_no_seed else seeds_max
    while count < runs_max:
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
        if workload.startswith(TEST):
            from tests.mutants.directed import run_test

            run_test(workload)
        elif workload.startswith(EXPLORE):
            _explore(workload.removeprefix(EXPLORE))
        else:
            _simulate(seed, workload, files)
    except OUTDATED_PATCH_ERRORS:
        raise  # The patch uses an outdated name or signature, which is not a detection.
    except Exception as error:
        name = type(error).__name__
        return f"{name}: {error}".split("\n", 1)[0][:200]
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    return ""


def _simulate(seed: int, workload: str, files: bool) -> None:
    from tests.simulator.runner.simulation import Simulation
    from tests.simulator.workloads import WORKLOADS

    if workload in WORKLOADS:
        Simulation(seed, workload, files=files).run()
    else:
        from tests.mutants.scenarios import SCENARIOS

        SCENARIOS[workload](seed)


def _explore(name: str) -> None:
    from tests.explore.forking import Failure, explore_once
    from tests.explore.raft_bounds import SEARCHES
    from tests.explore.raft_states import search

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
    print(f"a seed did not finish within {SEED_SECONDS_MAX} s; give the mutant a directed test", file=sys.stderr)
    os._exit(1)  # The code under test could catch an exception.


if __name__ == "__main__":
    gc.set_threshold(20_000)  # The tests use this threshold too.
    signal.signal(signal.SIGPROF, _on_timeout)
    print(json.dumps(sweep(int(sys.argv[1]), sys.argv[4:], files=sys.argv[2] == "files", likely_seed=int(sys.argv[3]))))
    gc.freeze()  # A last collection would take half a second.
