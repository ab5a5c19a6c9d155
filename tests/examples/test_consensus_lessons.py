"""Every lesson in examples/consensus runs, and its claims hold."""

import re
import runpy
from pathlib import Path

import pytest

from examples.consensus.claims import claim

FOLDER = Path(__file__).resolve().parents[2] / "examples" / "consensus"
LESSONS = sorted({path.stem for path in FOLDER.glob("*.py")} - {"claims", "raft_group"})


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("lesson", LESSONS)
def test_lesson_checks_all_of_its_claims(lesson, capsys):
    runpy.run_module(f"examples.consensus.{lesson}", run_name="__main__")
    claims = len(re.findall(r"\bclaim\(", (FOLDER / f"{lesson}.py").read_text()))
    assert capsys.readouterr().out.count("Checked: ") == claims > 0


def test_readme_lists_every_lesson():
    assert sorted(re.findall(r"^\| \[(\w+)\]", (FOLDER / "README.md").read_text(), re.MULTILINE)) == LESSONS


def test_false_claim_ends_the_script():
    with pytest.raises(SystemExit, match="FAILED: two leaders"):
        claim("two leaders", False)
