"""Fixed seeds of the whole cluster under faults. A failure prints its replay command.

`make test-all` runs one seed of some workloads, and `pytest --tier long` the rest. For more, run
`python -m tests.simulator.soak` or `python -m tests.simulator --seed 1000 --count 500 --workload lists`.
"""

import gc
import os
import subprocess
import sys

import pytest

from tests.shortcuts.variation import Variation
from tests.simulator.runner.coverage import measure_coverage
from tests.simulator.runner.coverage_points import PROBES
from tests.simulator.runner.simulation import Simulation
from tests.simulator.runs import DEFAULT_SECONDS, RunConfig
from tests.simulator.workloads import WORKLOADS

SEEDS = 4  # Seeds for a workload that exercises one feature. The general workloads get more, unless they are slow.
SEEDS_OF = dict.fromkeys(("bank", "counters", "cycle", "followers", "lists", "registers", "sets"), 15) | {
    "adds": 6,
    "backups": 3,
    "crowd": 15,
    "drops": 2,
    "etcd": 3,
    "holds": 2,
    "locks": 2,
    "long-keys": 4,
    "queues": 1,
    "blobs": 1,
    "bulk": 1,
    "sql": 1,
    "sql-code": 2,
    "sql-keys": 1,
    "turns": 3,
    "sql-schema": 1,
    "sql-shards": 1,
    "sql-scans": 1,
    "sql-locks": 1,
    "sql-notify": 2,
    "sql-triggers": 2,
    "sql-rows": 1,
    "sql-undo": 2,
    "sql-temp": 1,
    "sql-catalog": 1,
    "sql-mixed": 2,
    "sql-watch": 2,
}
SLOWEST = ("queues", *sorted(each for each in WORKLOADS if each.startswith("sql")))
QUICK = ("bank", "lists", "registers", "sql")
EXTENDED = ("backups", "crowd", "etcd", "queues", "sql-rows", "sql-schema", "turns", "watches")
SHORT_SECONDS = 10.0
# Their long transactions commit rarely under heavy faults, above all on slow disks.
SECONDS_OF = dict.fromkeys(("sql-code", "sql-mixed", "sql-triggers"), 3 * DEFAULT_SECONDS)


def run(config, record_totals):
    simulation, failure = config.execute()
    assert failure is None, f"{failure.message}\nto replay it, run: {config.command_line()} --trace"
    totals = simulation.totals()
    assert totals["committed"] > 50, "the run committed too little to test anything"
    record_totals(totals)


def tier(workload):
    if workload in QUICK:
        return pytest.mark.quick
    return pytest.mark.extended if workload in EXTENDED else pytest.mark.long


@pytest.mark.parametrize(
    ("workload", "seed"),
    [
        pytest.param(each, seed, marks=pytest.mark.long if seed or each in SLOWEST else tier(each))
        for each in sorted(WORKLOADS)
        for seed in range(SEEDS_OF.get(each, SEEDS))
    ],
)
def test_guarantees_hold_under_faults(workload, seed, record_totals):
    is_last = seed == SEEDS_OF.get(workload, SEEDS) - 1
    probes = PROBES if is_last else ()  # Exercise the probes, which the soak enables in every run.
    with measure_coverage(probes) as reached:
        run(RunConfig(seed, workload, SECONDS_OF.get(workload, DEFAULT_SECONDS)), record_totals)
    assert reached or not probes


@pytest.mark.parametrize("workload", [pytest.param(each, marks=tier(each)) for each in SLOWEST])
def test_guarantees_hold_in_a_short_run(workload, record_totals):
    run(RunConfig(0, workload, SHORT_SECONDS), record_totals)


@pytest.mark.quick
@pytest.mark.parametrize(
    "workload", [pytest.param(each, marks=[pytest.mark.long] * (each != "bank")) for each in sorted(WORKLOADS)]
)
def test_guarantees_hold_with_audits_and_fewer_shortcuts(workload):
    config = RunConfig(1, workload, SHORT_SECONDS, variation=Variation.of_seed(workload, audit=True))
    _, failure = config.execute()
    assert failure is None, f"{failure.message}\nto replay it, run: {config.command_line()} --trace"


@pytest.mark.long
def test_largest_values_commit_with_a_short_election_timeout(record_totals):
    """This seed's links take twice the election timeout for one such value."""
    run(RunConfig(711930962, "blobs"), record_totals)


@pytest.mark.long
def test_expiry_is_checked_after_the_last_deletion_is_resolved(record_totals):
    """This seed's final scan reads through the committed intent of a cleanup."""
    seed = 1839914597
    run(RunConfig(seed, "expiry", variation=Variation.of_seed(seed)), record_totals)


TRACED_ALWAYS = ("crowd", "sql", "watches")
TRACES = """
import sys
from tests.simulator.__main__ import main

for workload in sys.argv[1:]:
    main(["--trace", "--seed", "3", "--workload", workload, "--seconds", "4"], standalone_mode=False)
    print("END")
"""


def traces(workloads, hash_seed):
    """Return the trace of each workload, from a child process with this PYTHONHASHSEED."""
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": os.pathsep.join(sys.path)}
    command = [sys.executable, "-c", TRACES, *workloads]
    process = subprocess.run(command, env=environment, capture_output=True, check=True)
    return process.stdout.split(b"END\n")[:-1]


@pytest.mark.long
@pytest.mark.parametrize(
    "workloads",
    [
        pytest.param(TRACED_ALWAYS, id="some"),
        pytest.param(sorted(WORKLOADS.keys() - TRACED_ALWAYS), id="others", marks=pytest.mark.longest),
    ],
)
def test_history_does_not_depend_on_the_hash_seed(workloads):
    for workload, first, second in zip(workloads, traces(workloads, "1"), traces(workloads, "2"), strict=True):
        assert first == second, f"the traces of {workload} differ"
        assert b"committed=" in first
        assert first.count(b" \xe2\x86\x92 ") > 500, "the trace contains the messages"


@pytest.mark.long
def test_other_allocations_do_not_move_the_collections_of_cycles():
    """With tiny limits, SQL's statements depend on when Python's collector frees their predecessors' memory."""

    def collection_times(allocations):
        simulation = Simulation(0, "bank", 8.0, faults=())
        kept, times = [], []
        simulation.cluster.step_observers.append(lambda *_: kept.append([[] for _ in range(allocations)]))
        gc.callbacks.append(lambda *_: times.append(simulation.world.now))
        try:
            simulation.run()
        finally:
            gc.callbacks.pop()
        return [each for each in times if 0 < each < simulation.world.now]

    assert collection_times(0) == collection_times(30) != []
