"""The sweep of one tree: seeds of some workloads until one fails; prints one line of JSON.

    python -m tests.mutants.sweep SECONDS DISK WORKLOAD …        in a tree that has a bug; DISK: files or simulated

Owns the order of the seeds, and what counts as a failure: an exception that is no slip of a name, and a seed that
does not come to its end. Does not own the bugs. Read next: argosy/testing/runner/simulation.py.
"""

import json
import signal
import sys
import time
from collections.abc import Sequence
from types import FrameType

from argosy.testing.runner.simulation import Simulation

FIRST_SEED = 1000
SEED_SECONDS_MAX = 120  # of a core, not of the clock: a seed takes two or three, one of SQL fifteen


class Stuck(Exception):
    """A seed has not come to its end."""


def sweep(seconds: float, workloads: Sequence[str], files: bool) -> dict[str, object]:
    """What failed first, after how many seeds and seconds of a core; `found` is empty if nothing did."""
    begun, count = time.process_time(), 0
    while time.process_time() - begun < seconds:
        seed, workload = FIRST_SEED + count, workloads[count % len(workloads)]
        count += 1
        found = _failure(seed, workload, files)
        if found:
            return {"found": found, "at": f"{workload} {seed}", "seeds": count, "seconds": time.process_time() - begun}
    return {"found": "", "at": "", "seeds": count, "seconds": time.process_time() - begun}


def _failure(seed: int, workload: str, files: bool) -> str:
    signal.setitimer(signal.ITIMER_PROF, SEED_SECONDS_MAX)
    try:
        Simulation(seed, workload, files=files).run()
    except (AttributeError, NameError):
        raise  # the planted lines name what is no more: that is no find
    except Exception as error:
        name = type(error).__name__
        return f"{name}: {error}".split("\n", 1)[0][:200]
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
    return ""


def _stuck(_: int, __: FrameType | None) -> None:
    raise Stuck(f"not at its end after {SEED_SECONDS_MAX} s")


if __name__ == "__main__":
    signal.signal(signal.SIGPROF, _stuck)
    print(json.dumps(sweep(float(sys.argv[1]), sys.argv[3:], sys.argv[2] == "files")))
