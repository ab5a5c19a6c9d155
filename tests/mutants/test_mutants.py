"""Tests that every mutant still applies and compiles, and tests of the mutation runner."""

import itertools
import json
import os
import subprocess
import sys
from dataclasses import replace
from subprocess import CompletedProcess

import pytest

from tests.explore import forking, raft_bounds, shapes
from tests.mutants import __main__, sample, seeds, sweep
from tests.mutants.mutant import EXPLORE, LISTS, ROOT, TEST, Mutant, listed, plant
from tests.mutants.scenarios import SCENARIOS
from tests.simulator.workloads import WORKLOADS

MUTANTS = [mutant for part in LISTS for mutant in listed(part)]


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_mutant_can_be_planted(mutant):
    compile(mutant.mutated(), mutant.path, "exec")


def test_mutants_name_only_known_workloads_and_scenarios():
    searches = {EXPLORE + name for name in (*forking.SCENARIOS, *shapes.GROUPS, *raft_bounds.SEARCHES)}
    names = {name for mutant in MUTANTS for name in mutant.workloads}
    tests = {name for name in names if name.startswith(TEST)}
    assert names - searches - tests <= WORKLOADS.keys() ^ SCENARIOS.keys()
    for test_id in tests:
        path, function = test_id.partition("[")[0].split("::")
        assert f"def {function}(" in (ROOT / path).read_text(), test_id


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("def test_it(): pass", False),
        ("def test_it(): assert False", True),
        ("def test_it(): outdated_name", None),
        ("def test_renamed(): assert False", None),
    ],
)
@pytest.mark.long
def test_only_the_failure_of_a_directed_test_is_a_detection(tmp_path, source, is_found):
    (tmp_path / "tests").mkdir()
    path = os.path.join("tests", "test_one.py")
    (tmp_path / path).write_text(source)
    command = [sys.executable, "-m", "tests.mutants.sweep", "9", "simulated", "1000", f"{path}::test_it"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    process = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True)
    assert (None if process.returncode else bool(json.loads(process.stdout)["found"])) is is_found


def test_survivor_gets_all_its_seeds_on_a_slow_machine(monkeypatch):
    monkeypatch.setattr(sweep, "_failure", lambda *_: "")
    monkeypatch.setattr("time.process_time", itertools.count(step=3_600).__next__)
    assert sweep.sweep(7, ["bank"], False)["seeds"] == 7


def test_planting_leaves_the_source_unchanged(monkeypatch, tmp_path):
    monkeypatch.setattr("tests.mutants.mutant.ROOT", tmp_path)
    monkeypatch.setattr("tests.mutants.mutant.PACKAGES", ["node"])
    (tmp_path / "node").mkdir()
    (tmp_path / "node/a").write_text("\nright")
    plant(Mutant("part", "name", "rule", path="node/a", before="right", after="wrong"), tmp_path / "copy")
    assert (tmp_path / "copy/node/a").read_text() == "\nwrong"
    assert (tmp_path / "node/a").read_text() == "\nright"


def test_unknown_mutant_name_is_rejected(monkeypatch):
    monkeypatch.setattr(__main__, "run_mutant", lambda *_: {"found": "", "seeds": 1, "seconds": 1.0})
    with pytest.raises(SystemExit):
        __main__.main(["--only", "misspelt"])


def test_attribute_error_does_not_count_as_a_detection(monkeypatch):
    monkeypatch.setattr("tests.simulator.runner.simulation.Simulation", lambda *_, **__: None)
    with pytest.raises(AttributeError):
        sweep.sweep(60, ["bank"], False)


@pytest.fixture
def own_seeds(monkeypatch, tmp_path):
    monkeypatch.setattr(seeds, "SEEDS_FILE", tmp_path / "seeds.json")
    seeds.save({})


def test_seed_that_found_a_mutant_is_tried_first(monkeypatch, own_seeds):
    def count_runs(failing):
        monkeypatch.setattr(sweep, "_failure", lambda seed, workload, _: "Violation" * ((seed, workload) == failing))
        return __main__.run_mutants(MUTANTS[:1], seeds_max=60, jobs=1)[MUTANTS[0]]["seeds"]

    monkeypatch.setattr(__main__, "run_mutant", lambda _, count, seed: sweep.sweep(count, "ab", False, seed))
    assert count_runs((1007, "b")) == 8
    assert count_runs((1007, "b")) == 1
    assert count_runs((1002, "a")) == 4
    assert seeds.load() == {MUTANTS[0].name: 1002}


@pytest.mark.parametrize("is_source_broken", [False, True])
def test_each_detection_has_a_control_run_with_its_seed_and_disk(monkeypatch, own_seeds, is_source_broken):
    planted = []
    runs = set()

    def run(command, **_):
        runs.add((planted[-1] and planted[-1].part, *command[4:6]))
        found = "Violation" if planted[-1] or is_source_broken else ""
        return CompletedProcess(command, 0, json.dumps({"found": found, "at": "", "seed": 7, "seeds": 1, "seconds": 1}))

    monkeypatch.setattr(__main__, "plant", lambda mutant, _: planted.append(mutant))
    monkeypatch.setattr("subprocess.run", run)
    monkeypatch.setattr("compileall.compile_dir", lambda *_, **__: None)
    assert __main__.main(["--part", "link", "--part", "disk", "--jobs", "1"]) == is_source_broken
    controls = {(None, "simulated", "7"), (None, "files", "7")}
    assert runs == {("link", "simulated", "1000"), ("disk", "files", "1000"), *controls}


def test_mutant_names_are_unique():
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)
    assert sum(len(listed(part)) for part in LISTS) >= 30


@pytest.mark.parametrize(("changed", "is_chosen"), [("inside", True), ("outside", False), (MUTANTS[0].name, True)])
def test_a_release_runs_new_mutants_and_those_of_changed_functions(tmp_path, monkeypatch, changed, is_chosen):
    mutant = replace(MUTANTS[0], path="module.py", before="    patched()\n")
    text = f"# {mutant.name}\ndef first():\n    patched()\n    inside()\ndef second(): outside()\n"
    (tmp_path / mutant.path).write_text(text)
    monkeypatch.setattr(sample, "ROOT", tmp_path)
    monkeypatch.setattr(sample, "text_at", lambda commit, path: text.replace(changed, "earlier"))
    assert bool(sample.changed_since("release", [mutant])) == is_chosen
