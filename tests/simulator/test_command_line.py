"""Tests of the simulator's command line, mainly of its failure report."""

import re

import pytest
from click.testing import CliRunner

from argosy.testing.checkers.history import Violation
from tests.shortcuts.variation import Variation
from tests.simulator.__main__ import main
from tests.simulator.injectors.nemesis import FAULT_INJECTORS
from tests.simulator.injectors.schedule import generate_schedule
from tests.simulator.runner.simulation import Simulation
from tests.simulator.runner.trace import FRAME_FAULT_DESCRIPTIONS, enable_trace
from tests.simulator.runs import RunConfig, run_simulation

SEED, SECONDS = 8, 6.0


def invoke(*arguments):
    result = CliRunner().invoke(main, ["--seed", str(SEED), "--seconds", str(SECONDS), *arguments])
    if result.exception is not None and not isinstance(result.exception, SystemExit):
        raise result.exception
    return result


@pytest.fixture
def failing_schedule(monkeypatch, tmp_path):
    """Make fault 3 of the schedule raise a violation, but only if fault 1 was injected too."""
    monkeypatch.setattr("tests.simulator.failure_report.gettempdir", lambda: str(tmp_path))
    first, second = (generate_schedule(SEED, SECONDS)[position] for position in (1, 3))
    injected = []

    def inject(self, fault):
        injected.append((self, fault))
        if fault == second and (self, first) in injected:
            raise Violation(f"{self._cluster.world.now} s and b'bytes' vary")

    monkeypatch.setattr("tests.simulator.injectors.nemesis.Nemesis._inject", inject)
    return tmp_path


def test_passing_run_prints_its_totals():
    result = invoke("--faults", "none")
    assert (result.exit_code, result.output.count("\n")) == (0, 1)
    assert re.match(rf"{SEED} nodes=\d .*faults=0 .*committed=\d+", result.output)


@pytest.mark.long
def test_failure_report_shows_the_replay_command_and_required_faults(failing_schedule):
    result = invoke("--lines", "7")
    assert result.exit_code == 1
    line = f"python -m tests.simulator --seed {SEED} --workload bank --seconds 6"
    variation = Variation.of_seed(SEED).options()
    assert f"    {line} {variation} --trace\n" in result.output
    assert f"    {line} --faults 1,3 {variation} --trace\n" in result.output
    assert "Shrunk to 2 faults" in result.output
    assert "FAILED at" in result.output and "vary" in result.output
    assert "DIFFERENT RESULT" not in result.output
    trace = (failing_schedule / f"argosy-bank-{SEED}.trace").read_text()
    tail = result.output.partition("The last 7 lines")[2].splitlines()[1:8]
    assert "\n".join(tail) in trace
    assert re.search(r"^ +\d\.\d{4} n\d → n\d Append g\d+ \d+→\d+ t\d+ prev=\d+@\d+ \[", trace, re.MULTILINE)
    assert re.search(r"^n\d g0 replica \d [a-z ]+ t\d+ v\d+", trace, re.MULTILINE), (
        "the trace ends with the state of the replicas"
    )


@pytest.mark.parametrize("fault", sorted(FRAME_FAULT_DESCRIPTIONS))
@pytest.mark.long
def test_trace_reports_each_frame_fault(fault):
    for seed in range(14, 44):  # In most runs, no reply between nodes is eligible for a connection reset.
        simulation, lines = Simulation(seed, seconds=SECONDS, nodes=3, ranges=6), []
        # Spread the leaders, so that transactions cross nodes.
        simulation.nemesis.faults = generate_schedule(seed, SECONDS, {"move leader": 1})
        enable_trace(simulation, lines.append)
        simulation.world.network.fault_probabilities[fault] = 0.2
        simulation.run()
        fault_counts = simulation.world.network.fault_counts
        if fault in fault_counts:
            break
    reports = [
        position
        for position, line in enumerate(lines)
        if line.endswith(f"  that frame {FRAME_FAULT_DESCRIPTIONS[fault]}")
    ]
    assert fault_counts[fault]
    assert len(reports) == sum(
        count
        for each, count in fault_counts.items()
        if FRAME_FAULT_DESCRIPTIONS[each] == FRAME_FAULT_DESCRIPTIONS[fault]
    )
    assert all(" → " in lines[position - 1] for position in reports)


def test_no_shrink_skips_shrinking(failing_schedule):
    assert "Shrunk to" not in invoke("--no-shrink").output


def test_failure_kind_ignores_variable_parts(failing_schedule):
    one, other = (
        run_simulation(Simulation(SEED, "bank", seconds, faults=(1, 3))) for seconds in (SECONDS, 2 * SECONDS)
    )
    assert one is not None
    assert other is not None
    assert one.kind == other.kind
    assert one.kind.startswith("Violation in tests/simulator/")
    assert one.kind.endswith(":inject: # s and # vary")


@pytest.mark.parametrize(
    "run",
    [
        *(RunConfig(5, "lists", 7.5, 4, faults) for faults in (None, (), (1, 12))),
        RunConfig(5, files=True),
        RunConfig(5, wild_clocks=True),
        RunConfig(5, variation=Variation.of_seed(5, ("local-reads",), audit=True, tiny=2)),
    ],
)
def test_replay_command_contains_every_run_parameter(run):
    arguments = run.command_line().split()[3:]
    context = main.make_context("simulator", arguments)
    params = context.params
    names = ("seed", "workload", "seconds", "nodes", "faults", "files", "wild_clocks")
    variation = Variation.of_seed(params["seed"], params["off"], params["audit"], params["tiny"])
    parsed = RunConfig(*(params[name] for name in names), variation=variation)
    assert parsed == run


@pytest.mark.parametrize(
    "arguments", ["--faults 1,x", "--workload other", "--seconds 0", "--seconds nan", "--nodes 99"]
)
def test_invalid_options_are_rejected(arguments):
    assert invoke(*arguments.split()).exit_code == 2


def test_every_scheduled_fault_can_be_omitted():
    run = RunConfig(SEED, seconds=SECONDS)
    assert run.fault_indexes() == tuple(range(len(generate_schedule(SEED, SECONDS))))
    assert run.with_faults((1, 3)).fault_indexes() == (1, 3)
    assert all(
        fault.name in FAULT_INJECTORS or fault.name in run.create_simulation().cluster.admin_operations
        for fault in generate_schedule(SEED, SECONDS)
    )
