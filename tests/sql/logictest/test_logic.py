"""Runs the scripts in tests/sql/logictest/scripts, and tests that the runner detects mismatches."""

from pathlib import Path

import pytest

from argosy.sql.base.errors import SqlError
from tests.sql.logictest.runner import hash_if_long, run_script
from tests.sql.support.distortion import DISTORTIONS

FILES = sorted(Path(__file__).with_name("scripts").glob("*.test"))


@pytest.mark.parametrize(
    "batch_size",
    [pytest.param(None, marks=pytest.mark.quick), pytest.param(1, marks=pytest.mark.long), 2],
    indirect=True,
)
@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_logic_script_passes(run, file, batch_size):
    run_script(file.read_text(), run, SqlError)


@pytest.mark.sampled(every=27)
@pytest.mark.parametrize(
    "distortion",
    [
        pytest.param(each, marks=() if each in ("random costs", "sharded keys") else pytest.mark.long)
        for each in DISTORTIONS
    ],
    indirect=True,
)
@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_logic_script_passes_with_other_plans(run, file, distortion):
    run_script(file.read_text(), run, SqlError)


@pytest.mark.parametrize(
    "text",
    [
        "query I nosort\nSELECT 1\n----\n2\n",
        "query I nosort\nSELECT 1\n----\n1\n1\n",
        "statement error\nSELECT 1\n",
        "statement error 42703\nSELECT 1 / 0\n",
        "statement count 2\nDELETE FROM only\n",
        "perform magic\n",
    ],
)
def test_runner_reports_a_mismatch_with_its_line(run, text):
    run("CREATE TABLE only (k INTEGER PRIMARY KEY)")
    with pytest.raises(AssertionError, match="line 1"):
        run_script(text, run, SqlError)


def test_long_results_are_hashed():
    assert hash_if_long(["1", "2"], 2) == ["1", "2"]
    assert hash_if_long(["1", "2", "3"], 2) == ["3 values hashing to c0710d6b4f15dfa88f600b0e6b624077"]
