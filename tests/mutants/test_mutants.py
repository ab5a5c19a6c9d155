"""The planted bugs can still be planted: the lines that they change are there, once, and what comes of it is Python."""

import pytest

from tests.mutants import __main__, sweep
from tests.mutants.mutant import LISTS, listed

MUTANTS = [mutant for part in LISTS for mutant in listed(part)]


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_a_bug_can_be_planted(mutant):
    compile(mutant.mutated(), mutant.path, "exec")


def test_a_bug_that_nobody_knows_is_not_hunted(monkeypatch):
    monkeypatch.setattr(__main__, "hunt", lambda *_: {"found": "", "seeds": 1, "seconds": 1.0})
    with pytest.raises(SystemExit):
        __main__.main(["--only", "misspelt"])


def test_a_bug_that_names_what_is_no_more_does_not_count_as_found(monkeypatch):
    monkeypatch.setattr(sweep, "Simulation", lambda *_, **__: None)
    with pytest.raises(AttributeError):
        sweep.sweep(60.0, ["bank"], False)


def test_bugs_of_the_disk_are_hunted_with_real_files_and_so_is_a_tree_without_any(monkeypatch):
    hunted = []

    def hunt(mutant, _, files):
        hunted.append((mutant and mutant.part, files))
        return {"found": mutant and "Violation", "seeds": 1, "seconds": 1.0}

    monkeypatch.setattr(__main__, "hunt", hunt)
    assert __main__.main(["--part", "link", "--part", "disk", "--jobs", "1"]) == 0
    assert set(hunted) == {(None, False), (None, True), ("link", False), ("disk", True)}


def test_names_are_taken_once():
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)
    assert sum(len(listed(part)) for part in LISTS) >= 30
