"""Mutants: their file format, and the code that applies one to a copy of the source.

Each list in this directory (`raft.txt`, `leases.txt`, …) has one paragraph per mutant:

    votes-twice-in-a-term | Raft 5.2 | node/raft/candidate.py
    -     if not up_to_date or raft.vote not in (0, source) or raft.leader:
    +     if not up_to_date or raft.leader:

The first line gives the mutant's name, what it breaks (a rule, a section of the Raft paper, or a few words), and the
file. A fourth field names the workloads that reach the code, separated by commas, if the general ones do not. The other
lines are whole source lines, marked as removed (`-`), added (`+`) or unchanged (two spaces). The original lines must
occur in the file exactly once. A paragraph that starts with `#` is a comment.

If random runs need about ten seeds to reach the bug, the fourth field names a directed test by its pytest id instead.
"""

import os
import shutil
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PYTEST_SETTINGS = ROOT / "pyproject.toml"
LISTS = tuple(sorted(path.stem for path in Path(__file__).parent.glob("*.txt")))
GENERAL_WORKLOADS = ("bank", "counters", "cycle", "followers", "lists", "registers", "sets")
EXPLORE = "explore:"  # This prefix of a workload names a search of `tests/explore`, which needs no seed.
TEST = "tests/"  # This prefix names a directed test, which needs no seed either.
PACKAGES = ("argosy", "bench", "sql_lite_frontend", "txn", "ranges", "node", "tests")


@dataclass(frozen=True)
class Mutant:
    """One injected bug from the list `part`, which replaces the lines `before` with `after` in the file at `path`."""

    part: str
    name: str
    rule: str
    path: str
    before: str
    after: str
    own_workloads: tuple[str, ...] = ()

    @property
    def workloads(self) -> list[str]:
        """The workloads to run, in turn.

        Only `sql` reaches the SQL front end, and the other workloads exercise the lower layers faster. Every second run
        uses `crowd`, the contention workload, which reaches the most code paths.
        """
        if self.own_workloads:
            return list(self.own_workloads)
        return ["sql"] if self.part == "sql" else [name for other in GENERAL_WORKLOADS for name in ("crowd", other)]

    @property
    def files(self) -> bool:
        """Whether the mutant needs real files, because the simulated disk bypasses the storage code."""
        return self.part == "disk"

    def mutated(self) -> str:
        """Return the patched text of the file. Raises `ValueError` unless `before` occurs exactly once."""
        text = (ROOT / self.path).read_text()
        occurrences = text.count("\n" + self.before)
        if occurrences != 1:
            raise ValueError(f"{self.name}: the lines to patch occur {occurrences} times in {self.path}, expected once")
        return text.replace("\n" + self.before, "\n" + self.after)


def listed(part: str) -> list[Mutant]:
    """Return the mutants of one list."""
    paragraphs = (Path(__file__).parent / f"{part}.txt").read_text().split("\n\n")
    return [
        _parse(part, paragraph.strip("\n").split("\n")) for paragraph in paragraphs if not paragraph.startswith("#")
    ]


def _parse(part: str, lines: list[str]) -> Mutant:
    name, rule, path, *rest = (each.strip() for each in lines[0].split("|"))
    before = [line[2:] for line in lines[1:] if line[:1] != "+"]
    after = [line[2:] for line in lines[1:] if line[:1] != "-"]
    workloads = tuple(each.strip() for field in rest for each in field.split(","))
    if rest and rest[0].startswith(TEST):  # The id of a test may contain commas.
        workloads = (rest[0],)
    return Mutant(part, name, rule, path, "\n".join((*before, "")), "\n".join((*after, "")), workloads)


def plant(mutant: Mutant | None, directory: Path) -> None:
    """Link the files that the simulator needs into `directory`, on the same file system, and apply the mutant there."""
    for package in PACKAGES:
        shutil.copytree(ROOT / package, directory / package, symlinks=True, copy_function=os.link)
    shutil.copy(PYTEST_SETTINGS, directory)  # Otherwise, pytest would find the original and import the source there.
    if mutant is not None:
        (directory / mutant.path).unlink()  # A write through the hard link would change the source.
        (directory / mutant.path).write_text(mutant.mutated())
