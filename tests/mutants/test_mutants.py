"""Tests that every mutant still applies and compiles, and tests of the mutation runner."""

import pytest

from tests.mutants import __main__, sweep
from tests.mutants.mutant import LISTS, listed

MUTANTS = [mutant for part in LISTS for mutant in listed(part)]


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_mutant_can_be_planted(mutant):
    compile(mutant.mutated(), mutant.path, "exec")


def test_unknown_mutant_name_is_rejected(monkeypatch):
    monkeypatch.setattr(__main__, "run_mutant", lambda *_: {"found": "", "seeds": 1, "seconds": 1.0})
    with pytest.raises(SystemExit):
        __main__.main(["--only", "misspelt"])


def test_attribute_error_does_not_count_as_a_detection(monkeypatch):
    monkeypatch.setattr(sweep, "Simulation", lambda *_, **__: None)
    with pytest.raises(AttributeError):
        sweep.sweep(60.0, ["bank"], False)


def test_disk_mutants_and_their_control_run_use_real_files(monkeypatch):
    runs = []

    def run_mutant(mutant, _, files):
        runs.append((mutant and mutant.part, files))
        return {"found": mutant and "Violation", "seeds": 1, "seconds": 1.0}

    monkeypatch.setattr(__main__, "run_mutant", run_mutant)
    assert __main__.main(["--part", "link", "--part", "disk", "--jobs", "1"]) == 0
    assert set(runs) == {(None, False), (None, True), ("link", False), ("disk", True)}


def test_mutant_names_are_unique():
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)
    assert sum(len(listed(part)) for part in LISTS) >= 30
