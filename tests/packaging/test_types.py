"""Both common type checkers accept a user's program, and find its mistakes."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = """\
from dataclasses import dataclass
from typing import assert_type

import argosy

@dataclass
class Ticket:
    title: str

def open_store(target: str) -> argosy.Database:
    return argosy.connect(target) if ":" in target else argosy.open(target)

with open_store("store") as db:
    untyped: argosy.ObjectMapping = db.mapping("anything")
    untyped[1] = "one"
    ages: argosy.ObjectMapping[str, int] = db.mapping("ages")
    assert_type(ages["ada"], int)
    assert_type(ages.get("ada"), int | None)
    assert_type(list(ages.scan()), list[tuple[str, int]])
    assert_type(db.ranges()[0].leader, int | None)
    ages["ada"] = "old"  # wrong
    assert_type(db.put("key", "value", ttl=1), int)
    db.put("key", "value", tll=1)  # wrong
    tickets = db.mapping("tickets", Ticket)
    assert_type(tickets.get_many([1]), list[Ticket | None])
    assert_type(db.mapping("lists", list[Ticket])[1], list[Ticket])
    assert_type(db.mapping("either", Ticket | int)[1], Ticket | int)
    tickets.put(1, "title")  # wrong
    assert_type(db.queue("jobs", Ticket).take().value, Ticket)
    db.queue("bytes").put("text")
    with db.transaction() as tx, db.lock("lock"):
        assert_type(tx.count(), int)
        tx.queue("jobs", Ticket).put(1)  # wrong
open_store("store").close()

async def main() -> None:
    async with open_store("store") as db:
        names: argosy.AsyncObjectMapping[int, str] = db.mapping("names")
        assert_type(await names.pop(1), str)
        assert_type(await db.status(), argosy.ClusterStatus)
        assert_type(await db.mapping("tickets", Ticket).get(1), Ticket | None)
        await names.put("one", "ada")  # wrong
"""
CHECKERS = {"mypy": ["--strict", "--follow-imports=silent"], "pyright": ["--pythonpath", sys.executable]}


@pytest.mark.sampled(every=2, first=1)
@pytest.mark.parametrize("checker", CHECKERS)
def test_only_the_mistakes_are_reported(tmp_path, checker):
    (tmp_path / "program.py").write_text(PROGRAM)
    (tmp_path / "argosy").symlink_to(ROOT / "argosy")
    environment = os.environ | {"PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}  # It would otherwise look for a newer release.
    command = [sys.executable, "-m", checker, *CHECKERS[checker], "program.py"]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    reported = {int(each) for each in re.findall(r"program\.py:(\d+).* error", done.stdout)}
    wrong = {number for number, line in enumerate(PROGRAM.splitlines(), 1) if line.endswith("# wrong")}
    assert reported == wrong, done.stdout + done.stderr
