"""What a person gets of the simulator's command line, above all when a promise is broken."""

import re

import pytest
from click.testing import CliRunner

from argosy.testing.checkers.history import Violation
from argosy.testing.faults.nemesis import FAULT_INJECTORS
from argosy.testing.faults.schedule import generate_schedule
from argosy.testing.runner.simulation import Simulation
from argosy.testing.runner.trace import FRAME_FAULT_DESCRIPTIONS, enable_trace
from tests.simulator.__main__ import main
from tests.simulator.runs import RunConfig, run_simulation

SEED, SECONDS = 8, 6.0


def ask(*words):
    result = CliRunner().invoke(main, ["--seed", str(SEED), "--seconds", str(SECONDS), *words])
    if result.exception is not None and not isinstance(result.exception, SystemExit):
        raise result.exception
    return result


@pytest.fixture
def broken(monkeypatch, tmp_path):
    """The second fault of the schedule breaks a promise, if the fourth has not been left out."""
    monkeypatch.setattr("tests.simulator.failure_report.gettempdir", lambda: str(tmp_path))
    first, second = (generate_schedule(SEED, SECONDS)[place] for place in (1, 3))
    struck = []

    def strike(self, fault):
        struck.append((self, fault))
        if fault == second and (self, first) in struck:
            raise Violation(f"{self._cluster.world.now} s and b'bytes' vary")

    monkeypatch.setattr("argosy.testing.faults.nemesis.Nemesis._inject", strike)
    return tmp_path


def test_a_run_that_keeps_its_promises_prints_its_totals():
    result = ask("--faults", "none")
    assert (result.exit_code, result.output.count("\n")) == (0, 1)
    assert re.match(rf"{SEED} nodes=\d .*faults=0 .*committed=\d+", result.output)


def test_a_failure_names_what_to_paste_and_the_faults_that_it_takes(broken):
    result = ask("--lines", "7")
    assert result.exit_code == 1
    line = f"python -m tests.simulator --seed {SEED} --workload bank --seconds 6"
    assert f"    {line} --trace\n" in result.output
    assert f"    {line} --faults 1,3 --trace\n" in result.output
    assert "It takes 2 faults" in result.output
    assert "FAILED at" in result.output and "vary" in result.output
    assert "NOT THE SAME" not in result.output
    written = (broken / f"argosy-bank-{SEED}.trace").read_text()
    said = result.output.partition("The last 7 lines")[2].splitlines()[1:8]
    assert "\n".join(said) in written
    assert re.search(r"^ +\d\.\d{4} n\d → n\d Append g\d+ \d+→\d+ t\d+ base=\d+@\d+ \[", written, re.MULTILINE)
    assert re.search(r"^n\d g0 replica \d [a-z ]+ t\d+ v\d+", written, re.MULTILINE), "the replicas as it ended"


@pytest.mark.parametrize("fate", sorted(FRAME_FAULT_DESCRIPTIONS))
def test_a_trace_says_what_becomes_of_a_frame(fate):
    for seed in range(14, 44):  # In most runs no reply between nodes can be severed.
        simulation, lines = Simulation(seed, seconds=SECONDS, nodes=3, ranges=6), []
        # so that transactions go between nodes
        simulation.nemesis.faults = generate_schedule(seed, SECONDS, {"move leader": 1})
        enable_trace(simulation, lines.append)
        simulation.world.network.fault_probabilities[fate] = 0.2
        simulation.run()
        strays = simulation.world.network.fault_counts
        if fate in strays:
            break
    told = [
        place for place, line in enumerate(lines) if line.endswith(f"  that frame {FRAME_FAULT_DESCRIPTIONS[fate]}")
    ]
    assert strays[fate]
    assert len(told) == sum(
        count for each, count in strays.items() if FRAME_FAULT_DESCRIPTIONS[each] == FRAME_FAULT_DESCRIPTIONS[fate]
    )
    assert all(" → " in lines[place - 1] for place in told)


def test_a_failure_is_not_made_smaller_on_demand(broken):
    assert "It takes" not in ask("--no-shrink").output


def test_failures_of_one_kind_differ_only_in_what_varies(broken):
    one, other = (
        run_simulation(Simulation(SEED, "bank", seconds, faults=(1, 3))) for seconds in (SECONDS, 2 * SECONDS)
    )
    assert one is not None
    assert other is not None
    assert one.kind == other.kind
    assert one.kind.startswith("Violation in tests/simulator/")
    assert one.kind.endswith(":strike: # s and # vary")


@pytest.mark.parametrize(
    "run",
    [
        *(RunConfig(5, "lists", 7.5, 4, faults) for faults in (None, (), (1, 12))),
        RunConfig(5, files=True),
        RunConfig(5, wild_clocks=True),
        RunConfig(5, leases=False),
    ],
)
def test_a_line_says_all_that_tells_a_run_apart(run):
    words = run.command_line().split()[3:]
    context = main.make_context("it", words)
    found = context.params
    names = ("seed", "workload", "seconds", "nodes", "faults", "files", "wild_clocks", "leases")
    again = RunConfig(*(found[name] for name in names))
    assert again == run


@pytest.mark.parametrize("words", ["--faults 1,x", "--workload other", "--seconds 0", "--seconds nan", "--nodes 99"])
def test_wrong_usage_is_refused(words):
    assert ask(*words.split()).exit_code == 2


def test_every_fault_of_a_schedule_can_be_left_out():
    run = RunConfig(SEED, seconds=SECONDS)
    assert run.fault_indexes() == tuple(range(len(generate_schedule(SEED, SECONDS))))
    assert run.with_faults((1, 3)).fault_indexes() == (1, 3)
    assert all(
        fault.name in FAULT_INJECTORS or fault.name in run.create_simulation().cluster.admin_operations
        for fault in generate_schedule(SEED, SECONDS)
    )
