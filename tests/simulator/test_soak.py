"""The soak: what it counts, what it misses, and that it ends when it is told to."""

import pytest

from argosy.node.raft import candidate, core, leader
from argosy.node.raft import messages as m
from argosy.node.raft.log import RaftLog
from argosy.testing.faults.schedule import FAULT_WEIGHTS
from argosy.testing.runner.coverage import CoverageProbe, measure_coverage
from argosy.testing.runner.coverage_points import PROBES, RARE_PROBE_HOURS
from argosy.testing.runner.simulation import Simulation
from argosy.testing.runner.trace import enable_trace
from argosy.testing.workloads import WORKLOADS
from argosy.txn.coordinator.intent_resolver import IntentResolver
from tests.simulator.runs import RunConfig
from tests.simulator.soak import (
    FILES_EVERY,
    LONG_EVERY,
    LONG_FACTOR,
    WILD_CLOCKS_EVERY,
    Soak,
    SoakResult,
    Worker,
    coverage_gaps,
    execute_run,
    format_coverage_gaps,
    format_summary,
    generate_runs,
)

SECONDS = 3.0


def test_every_point_is_a_place_in_the_code_with_a_name_of_its_own():
    with measure_coverage(PROBES):
        pass
    assert len({point.name for point in PROBES}) == len(PROBES)
    with pytest.raises(KeyError), measure_coverage([CoverageProbe("nowhere", "node.raft.log:RaftLog.nothing")]):
        pass


def test_counters_are_put_around_functions_wherever_they_are_found_and_taken_away():
    before = (
        leader.become_leader,
        candidate.become_leader,
        core.INPUT_HANDLERS[m.SupportWithdrawn],
        RaftLog.compact,
        IntentResolver.resolve,
    )
    with measure_coverage(PROBES):
        during = (
            leader.become_leader,
            candidate.become_leader,
            core.INPUT_HANDLERS[m.SupportWithdrawn],
            RaftLog.compact,
            IntentResolver.resolve,
        )
        assert during[0] is during[1]
        assert all(one is not other for one, other in zip(before, during, strict=True))
    after = (
        leader.become_leader,
        candidate.become_leader,
        core.INPUT_HANDLERS[m.SupportWithdrawn],
        RaftLog.compact,
        IntentResolver.resolve,
    )
    assert before == after


def said(points):
    lines = []
    with measure_coverage(points) as counts:
        simulation = Simulation(3, "lists", SECONDS)
        enable_trace(simulation, lines.append)
        simulation.run()
    return lines, counts, simulation


def test_counting_changes_nothing_and_counts_what_happens():
    plain, _, _ = said(())
    counted, counts, simulation = said(PROBES)
    assert plain == counted
    assert counts["raft: an election is won"] == simulation.totals()["elections"]
    assert counts["node: a snapshot is installed"] > 0
    assert counts["txn: one range, one entry (C2)"] > 0


def test_an_outcome_adds_up_and_knows_its_gaps():
    found = SoakResult()
    for seed in (1, 2):
        found.merge(execute_run(RunConfig(seed, "bank", SECONDS)))
    assert found.runs == 2
    assert found.simulated_seconds > 2 * SECONDS
    assert found.totals["committed"] > 0
    points = [CoverageProbe(name, "x:y", hours=0.0) for name in ("raft: an election is won", "never")]
    assert coverage_gaps((*points, CoverageProbe("rare", "x:y")), found) == ["never"]


@pytest.mark.parametrize(
    ("hours", "excused", "missing"), [(1, ["usual", "rare"], []), (5, ["rare"], ["usual"]), (20, [], ["usual", "rare"])]
)
def test_what_is_not_reached_is_said_and_is_a_gap_once_the_soak_is_long_enough(hours, excused, missing):
    points = CoverageProbe("usual", "x:y"), CoverageProbe("rare", "x:y", hours=RARE_PROBE_HOURS)
    found = SoakResult(simulated_seconds=3600.0 * hours)
    assert coverage_gaps(points, found) == missing
    lines = list(format_coverage_gaps(points, found))
    assert [line.rpartition(": ")[2] for line in lines if "no failure" in line] == excused
    assert [line.rpartition(": ")[2] for line in lines if "NEVER" in line] == ["; ".join(missing)] * bool(missing)


def test_a_fault_that_never_struck_is_shown_too():
    shown = [line.strip() for line in format_summary(Soak(1, 1.0, 0, print))]
    assert all(f"0  {name}" in shown for faults in FAULT_WEIGHTS.values() for name in faults)


def test_runs_go_through_all_workloads_and_some_are_long():
    some = [run for run, _ in zip(generate_runs(7, SECONDS), range(3 * LONG_EVERY), strict=False)]
    assert [run.seed for run in some] == list(range(7, 7 + len(some)))
    assert {run.workload for run in some} >= {"bank", "lists", "registers"}
    assert [run.seed for run in some if run.seconds > SECONDS] == [7 + LONG_EVERY * count - 1 for count in (1, 2, 3)]
    assert max(run.seconds for run in some) == SECONDS * LONG_FACTOR
    assert [run.seed - 7 for run in some if run.files] == [FILES_EVERY - 1]
    assert sum(run.wild_clocks for run in some) == len(some) // WILD_CLOCKS_EVERY


def test_every_workload_has_its_turn_at_every_kind_of_run():
    some = [run for run, _ in zip(generate_runs(7, SECONDS), range(FILES_EVERY * len(WORKLOADS)), strict=False)]
    kinds = (lambda run: run.seconds > SECONDS, lambda run: run.files, lambda run: run.wild_clocks)
    for kind in (*kinds, lambda run: not run.leases):
        assert {run.workload for run in some if kind(run)} == set(WORKLOADS)


def test_a_soak_goes_on_until_it_is_interrupted_and_keeps_its_figures():
    soak = Soak(1, 1.0, 2, print)

    def tell(line):
        if soak.total.runs >= 3:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        soak.run_until(float("inf"), False, tell)
    soak.terminate()
    assert not soak.failures
    shown = "\n".join(format_summary(soak))
    assert "raft: an election is won" in shown
    assert "to 1)" in shown


def test_a_failure_is_said_and_ends_a_soak_that_stops_at_one():
    heard = []
    soak = Soak(1, 1.0, 1, heard.append)
    (worker,) = soak._workers
    worker.submit(RunConfig(5, "no such workload"))
    worker.run = RunConfig(5, "bank")
    soak.run_until(float("inf"), True, lambda _: None)
    soak.terminate()
    assert [each.run for each in soak.failures] == [RunConfig(5, "bank")]
    assert "--seed 5 --workload bank" in heard[0]
    assert "FAILED" in "\n".join(format_summary(soak))


def test_a_process_that_dies_is_a_failure_of_its_run():
    worker = Worker()
    worker.submit(RunConfig(5, "bank", 600.0))
    worker.process.kill()
    found = worker.receive_result()
    worker.terminate()
    assert found.run == RunConfig(5, "bank", 600.0)
    assert "without a word" in found.failure.kind
