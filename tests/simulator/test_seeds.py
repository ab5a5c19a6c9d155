"""Fixed seeds of the whole cluster under faults, and the kept ones; a failure names the one line to paste.

More seeds than these: `make soak`, or `python -m tests.simulator --seed 1000 --count 500 --workload lists`.
"""

import os
import subprocess
import sys

import pytest

from argosy.testing.runner.coverage import measure_coverage
from argosy.testing.runner.coverage_points import PROBES
from argosy.testing.workloads import WORKLOADS
from tests.simulator.regression_seeds import REGRESSION_RUNS
from tests.simulator.runs import RunConfig

SEEDS = 26  # of each workload: with those below, and the kept ones, two hundred
SEEDS_OF = {"crowd": 15, "sql": 1}  # of those that take longer
SEEDS_PER_TEST = 5


def run(one, record_totals):
    simulation = one.create_simulation()
    try:
        simulation.run()
    except Exception as error:
        error.add_note(f"run it again: {one.command_line()} --trace")
        raise
    totals = simulation.totals()
    assert totals["committed"] > 50, "a run in which nothing gets done shows nothing"
    record_totals(totals)


@pytest.mark.parametrize(
    ("workload", "first"),
    [(each, first) for each in sorted(WORKLOADS) for first in range(0, SEEDS_OF.get(each, SEEDS), SEEDS_PER_TEST)],
)
def test_promises_hold_under_faults(workload, first, record_totals):
    for seed in range(first, min(first + SEEDS_PER_TEST, SEEDS_OF.get(workload, SEEDS))):
        points = PROBES if seed == 0 else ()  # the soak counts so in each of its runs
        with measure_coverage(points) as reached:
            run(RunConfig(seed, workload), record_totals)
        assert reached or not points


def test_promises_hold_without_leases(record_totals):
    with measure_coverage(PROBES) as reached:
        for seed, workload in enumerate(sorted(WORKLOADS)):
            run(RunConfig(seed, workload, leases=False), record_totals)
    assert reached["raft: a leader hears no quorum"]
    assert not reached["raft: a group goes to sleep (Z1)"]


@pytest.mark.parametrize("one", [each for each, _ in REGRESSION_RUNS], ids=RunConfig.command_line)
def test_what_was_found_once_stays_mended(one, record_totals):
    run(one, record_totals)


TRACES = """
import sys
from tests.simulator.__main__ import main

for workload in sys.argv[1:]:
    main(["--trace", "--seed", "3", "--workload", workload, "--seconds", "4"], standalone_mode=False)
    print("END")
"""


def traces(hash_seed):
    """What is said and done under each workload, by a process of its own."""
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": os.pathsep.join(sys.path)}
    command = [sys.executable, "-c", TRACES, *sorted(WORKLOADS)]
    done = subprocess.run(command, env=environment, capture_output=True, check=True)
    return done.stdout.split(b"END\n")[:-1]


def test_a_seed_has_one_history_whatever_the_hash_seed():
    for workload, one, other in zip(sorted(WORKLOADS), traces("1"), traces("2"), strict=True):
        assert one == other, f"the traces of {workload} differ"
        assert b"committed=" in one
        assert one.count(b" \xe2\x86\x92 ") > 500, "the trace holds what is said"
