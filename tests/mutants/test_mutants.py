"""Tests that every mutant still applies and compiles, and tests of the mutation runner."""

import pytest

from tests.mutants import __main__, seeds, sweep
from tests.mutants.mutant import LISTS, Mutant, listed, plant

MUTANTS = [mutant for part in LISTS for mutant in listed(part)]


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_mutant_can_be_planted(mutant):
    compile(mutant.mutated(), mutant.path, "exec")


def test_planting_leaves_the_source_unchanged(monkeypatch, tmp_path):
    monkeypatch.setattr("tests.mutants.mutant.ROOT", tmp_path)
    monkeypatch.setattr("tests.mutants.mutant.PACKAGES", ["node"])
    (tmp_path / "node").mkdir()
    (tmp_path / "node/a.py").write_text("\nright")
    plant(Mutant("part", "name", "rule", path="node/a.py", before="right", after="wrong"), tmp_path / "copy")
    assert (tmp_path / "copy/node/a.py").read_text() == "\nwrong"
    assert (tmp_path / "node/a.py").read_text() == "\nright"


def test_unknown_mutant_name_is_rejected(monkeypatch):
    monkeypatch.setattr(__main__, "run_mutant", lambda *_: {"found": "", "seeds": 1, "seconds": 1.0})
    with pytest.raises(SystemExit):
        __main__.main(["--only", "misspelt"])


def test_attribute_error_does_not_count_as_a_detection(monkeypatch):
    monkeypatch.setattr(sweep, "Simulation", lambda *_, **__: None)
    with pytest.raises(AttributeError):
        sweep.sweep(60.0, ["bank"], False)


@pytest.fixture
def own_seeds(monkeypatch, tmp_path):
    monkeypatch.setattr(seeds, "SEEDS_FILE", tmp_path / "seeds.json")
    seeds.save({})


def test_seed_that_found_a_mutant_is_tried_first(monkeypatch, own_seeds):
    def count_runs(failing):
        monkeypatch.setattr(sweep, "_failure", lambda seed, workload, _: "Violation" * ((seed, workload) == failing))
        return __main__.run_mutants(MUTANTS[:1], seconds=60.0, jobs=1)[MUTANTS[0]]["seeds"]

    monkeypatch.setattr(__main__, "run_mutant", lambda _, seconds, files, seed: sweep.sweep(seconds, "ab", files, seed))
    assert count_runs((1007, "b")) == 8
    assert count_runs((1007, "b")) == 1
    assert count_runs((1002, "a")) == 4
    assert seeds.load() == {MUTANTS[0].name: 1002}


def test_disk_mutants_and_their_control_run_use_real_files(monkeypatch, own_seeds):
    runs = []

    def run_mutant(mutant, _, files, seed=0):
        runs.append((mutant and mutant.part, files))
        return {"found": mutant and "Violation", "seed": seed, "seeds": 1, "seconds": 1.0}

    monkeypatch.setattr(__main__, "run_mutant", run_mutant)
    assert __main__.main(["--part", "link", "--part", "disk", "--jobs", "1"]) == 0
    assert set(runs) == {(None, False), (None, True), ("link", False), ("disk", True)}


def test_mutant_names_are_unique():
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)
    assert sum(len(listed(part)) for part in LISTS) >= 30
