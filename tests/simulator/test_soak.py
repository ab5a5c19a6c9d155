"""Tests of the soak: coverage probes, accumulated results, the sequence of runs, and worker failures."""

from itertools import islice

import pytest

from argosy.node.raft import candidate, core, leader
from argosy.node.raft import messages as m
from argosy.node.raft.log import RaftLog
from argosy.txn.coordinator.intent_resolver import IntentResolver
from tests.simulator.injectors.schedule import FAULT_WEIGHTS
from tests.simulator.rare_probes import DIRECTED_PROBES, PROBES_OF_TEST, ROOT
from tests.simulator.runner.coverage import CoverageProbe, measure_coverage
from tests.simulator.runner.coverage_points import PROBES, RARE_PROBE_HOURS
from tests.simulator.runner.simulation import Simulation
from tests.simulator.runner.trace import enable_trace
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
    further_runs,
    generate_runs,
)
from tests.simulator.workloads import WORKLOADS

SECONDS = 3.0


def test_every_probe_target_resolves_and_probe_names_are_unique():
    with measure_coverage(PROBES):
        pass
    assert len({probe.name for probe in PROBES}) == len(PROBES)
    missing = CoverageProbe("missing", "argosy.node.raft.log:RaftLog.nothing")
    with pytest.raises(KeyError), measure_coverage([missing]):
        pass


def test_probes_wrap_every_reference_to_a_function_and_are_removed():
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


def traced_run(probes):
    lines = []
    with measure_coverage(probes) as counts:
        simulation = Simulation(3, "lists", SECONDS)
        enable_trace(simulation, lines.append)
        simulation.run()
    return lines, counts, simulation


@pytest.mark.long
def test_probes_count_events_without_changing_the_history():
    plain, _, _ = traced_run(())
    counted, counts, simulation = traced_run(PROBES)
    assert plain == counted
    assert counts["raft: election won"] == simulation.totals()["elections"]
    assert counts["node: snapshot installed"] > 0
    assert counts["txn: one-phase commit (C2)"] > 0


@pytest.mark.long
def test_results_add_up_and_report_coverage_gaps():
    result = SoakResult()
    for seed in (1, 2):
        result.merge(execute_run(RunConfig(seed, "bank", SECONDS)))
    assert result.runs == 2
    assert result.simulated_seconds > 2 * SECONDS
    assert result.totals["committed"] > 0
    probes = [CoverageProbe(name, "x:y") for name in ("raft: election won", "never")]
    assert coverage_gaps(probes, result) == ["never"]


@pytest.mark.parametrize("hours", [0, 5, 20])
def test_only_a_directed_test_stands_in_for_a_probe_and_not_in_a_long_soak(hours):
    rare = min(DIRECTED_PROBES)
    probes = CoverageProbe("usual", "x:y"), CoverageProbe(rare, "x:y", hours=RARE_PROBE_HOURS)
    lines = "".join(format_coverage_gaps(probes, SoakResult(simulated_seconds=3600.0 * hours)))
    gap = "\nNEVER REACHED in 0 runs: usual"
    assert lines == (f"{gap}; {rare}" if hours > RARE_PROBE_HOURS else f"\nleft to the directed tests: {rare}{gap}")


def test_directed_tests_and_their_probes_exist():
    assert {probe.name for probe in PROBES} >= DIRECTED_PROBES
    for test in PROBES_OF_TEST:
        path, _, name = test.partition("[")[0].partition("::")
        assert f"def {name}(" in (ROOT / path).read_text() if name else (ROOT / path).exists()


def test_summary_lists_faults_that_were_never_injected():
    summary = [line.strip() for line in format_summary(Soak(1, 1.0, 0, print))]
    assert all(f"0  {name}" in summary for faults in FAULT_WEIGHTS.values() for name in faults)


def test_runs_cycle_through_workloads_and_some_are_long():
    runs = [run for run, _ in zip(generate_runs(7, SECONDS), range(3 * LONG_EVERY), strict=False)]
    assert [run.seed for run in runs] == list(range(7, 7 + len(runs)))
    assert len({run.workload for run in runs}) == len(runs)
    assert [run.seed for run in runs if run.seconds > SECONDS] == [7 + LONG_EVERY * count - 1 for count in (1, 2, 3)]
    assert max(run.seconds for run in runs) == SECONDS * LONG_FACTOR
    assert [run.seed - 7 for run in runs if run.files] == [FILES_EVERY - 1]
    assert sum(run.wild_clocks for run in runs) == len(runs) // WILD_CLOCKS_EVERY


def test_fairness_runs_beside_the_cycle_of_workloads():
    runs = further_runs(islice(generate_runs(7, SECONDS), 30))
    assert [(run.seed, run.create_simulation().workload.name) for run in runs] == [
        (seed, "fairness") for seed in (7, 20, 33)
    ]


@pytest.mark.long
def test_every_workload_gets_every_kind_of_run():
    # The cycle of workloads is padded with repetitions, so it is longer than their list.
    runs = [run for run, _ in zip(generate_runs(7, SECONDS), range(FILES_EVERY * 2 * len(WORKLOADS)), strict=False)]
    kinds = (lambda run: run.seconds > SECONDS, lambda run: run.files, lambda run: run.wild_clocks)
    for kind in (*kinds, lambda run: run.zones):
        assert {run.workload for run in runs if kind(run)} == set(WORKLOADS)


@pytest.mark.long
def test_interrupted_soak_keeps_its_results():
    soak = Soak(1, 1.0, 2, print)

    def on_progress(line):
        if soak.total.runs >= 3:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        soak.run(9, False, on_progress)
    soak.terminate()
    assert not soak.failures
    summary = "\n".join(format_summary(soak))
    assert "raft: election won" in summary
    assert "x real time)" in summary


@pytest.mark.long
def test_failure_is_printed_and_stops_the_soak_on_request():
    output = []
    soak = Soak(1, 1.0, 1, output.append)
    (worker,) = soak._workers
    worker.submit(RunConfig(5, "no such workload"))
    worker.run = RunConfig(5, "bank")
    soak.run(9, True, lambda _: None)
    soak.terminate()
    assert [each.run for each in soak.failures] == [RunConfig(5, "bank")]
    assert "--seed 5 --workload bank" in output[0]
    assert "FAILED" in "\n".join(format_summary(soak))


def test_worker_death_counts_as_a_failure_of_its_run():
    worker = Worker()
    worker.submit(RunConfig(5, "bank", 600.0))
    worker.process.kill()
    result = worker.receive_result()
    worker.terminate()
    assert result.run == RunConfig(5, "bank", 600.0)
    assert "without a result" in result.failure.kind


def test_hung_run_is_reported_and_its_worker_has_exited(monkeypatch):
    monkeypatch.setattr("tests.simulator.soak.HANG_SECONDS", -1.0)
    worker = Worker()
    worker.submit(RunConfig(1, "bank", 3_000.0))
    worker.kill_if_hung()
    assert worker.receive_result().failure.kind == "the run hung"
    assert worker.pipe.closed and not worker.process.is_alive()
