"""The results of the steps. Each step has a directory with its log, and with its result once it has ended."""

import json
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import argosy

REPORTS = Path("release-report", argosy.__version__)
PASSED = "passed"
PRODUCT = ("argosy", "bench", "node", "ranges", "sql_lite_frontend", "txn", "pyproject.toml", ".ci/constraints.txt")


class Result(NamedTuple):
    outcome: str
    commit: str
    seconds: float
    started_at: float = 0.0

    def is_current(self) -> bool:
        """Return whether the product's code is still that of the result's commit. Tests and docs may differ."""
        return subprocess.run(["git", "diff", "--quiet", self.commit, "--", *PRODUCT]).returncode == 0


def elapsed_seconds(results: Iterable[Result]) -> float:
    """Return the time during which at least one of the steps ran."""
    total = covered_until = 0.0
    for result in sorted(results, key=lambda each: each.started_at):
        ended_at = max(covered_until, result.started_at + result.seconds)
        total += ended_at - max(covered_until, result.started_at)
        covered_until = ended_at
    return total


class Journal:
    def __init__(self, directory: Path) -> None:
        self._directory = directory.resolve()

    def begin(self, name: str) -> Path:
        """Forget a step's earlier result, and return its empty directory."""
        directory = self._directory / name
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        return directory

    def forget(self, name: str) -> None:
        self._path(name).unlink(missing_ok=True)

    def record(self, name: str, result: Result) -> None:
        partial = self._path(name).with_suffix(".partial")
        partial.write_text(json.dumps(result._asdict()))
        partial.replace(self._path(name))

    def result(self, name: str) -> Result | None:
        path = self._path(name)
        return Result(**json.loads(path.read_text())) if path.exists() else None

    def has_passed(self, name: str) -> bool:
        result = self.result(name)
        return result is not None and result.outcome == PASSED and result.is_current()

    def table(self, names: Iterable[str]) -> str:
        """Return the results as Markdown."""
        lines = ["| Step | Result | Commit | Minutes |", "|---|---|---|---|"]
        results = []
        for name in names:
            result = self.result(name)
            if result is None:
                lines.append(f"| {name} | not run | | |")
                continue
            commit = result.commit if result.is_current() else f"{result.commit} (other product code)"
            lines.append(f"| {name} | {result.outcome} | {commit} | {result.seconds / 60:.1f} |")
            results.append(result)
        return "\n".join([*lines, f"| Elapsed | | | {elapsed_seconds(results) / 60:.1f} |"])

    def _path(self, name: str) -> Path:
        return self._directory / name / "outcome.json"
