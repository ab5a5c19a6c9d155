"""A short run of each fuzz target with fixed seeds, and checks that the runner reports each kind of failure."""

import os
import signal
import sys
from pathlib import Path
from random import Random

import pytest
from click.testing import CliRunner

from tests.fuzz import requests, runner
from tests.fuzz.__main__ import main
from tests.fuzz.targets import TARGETS

CASES = 300
# Targets whose cases write files get fewer. tests/node/storage/disk/test_lmdb_pages.py runs more LMDB histories.
FILE_CASES = {"wal-file": 20, "lmdb-histories": 2, "lmdb-bit-flips": 200, "lmdb-garbage": 150}
CASES_OF = FILE_CASES | {"plain-values": 5000, "messages": 3000}


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("name", TARGETS)
def test_target_passes_with_fixed_seeds(name: str) -> None:
    cases = CASES_OF.get(name, CASES)
    result = runner.run(TARGETS[name], seed=0, cases=cases)
    assert result == runner.Result(cases, ""), f"python -m tests.fuzz --target {name} --seed {result.passed} --cases 1"


@pytest.mark.long
def test_random_requests_are_evaluated_and_harm_no_node() -> None:
    replies = requests.run(seed=0, cases=1_000)
    assert replies["NoneType"] < replies.total() / 2, "most requests get no reply"
    assert len(replies) >= 30, f"most requests are refused before they are evaluated: {replies}"


def crashes(rng: Random, scratch: Path) -> None:
    os.kill(os.getpid(), signal.SIGSEGV)


def spins(rng: Random, scratch: Path) -> None:
    while True:
        rng.random()


def allocates(rng: Random, scratch: Path) -> None:
    bytes(2 * runner.ADDRESS_SPACE_BYTES_MAX)


def fails_with_seed_12(rng: Random, scratch: Path) -> None:
    assert rng.random() != Random(12).random()


def test_a_crash_is_reported() -> None:
    assert runner.run(crashes, seed=0, cases=1) == runner.Result(0, "crashed with SIGSEGV")


def test_an_endless_loop_is_reported() -> None:
    assert runner.run(spins, seed=0, cases=1, case_cpu_seconds=0.1).failure == "used more than 0.1 s of CPU time"


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces the limit on the address space")
def test_a_huge_allocation_is_reported(capfd: pytest.CaptureFixture[str]) -> None:
    assert runner.run(allocates, seed=0, cases=1, start_method="spawn").failure
    assert "MemoryError" in capfd.readouterr().err


def test_a_failure_prints_its_replay_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(TARGETS, "frames", fails_with_seed_12)
    result = CliRunner().invoke(main, ["--target", "frames", "--seed", "10", "--cases", "5"])
    assert result.exit_code == 1
    assert "python -m tests.fuzz --target frames --seed 12 --cases 1" in result.output
