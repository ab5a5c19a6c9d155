"""`bench suite`: every part in turn, within a time, and one report at the end, whatever was measured by then.

Owns the order, the time, and the file of results, a JSON line for each row as soon as there is one; the report is made
of that file alone (bench/suite/html.py). What a part measures and how it is shown stands in the table of parts.
Read next: bench/suite/sections.py.
"""

import json
import time
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.suite import html
from argosy.bench.suite.sections import SECTIONS, Section
from argosy.testing.checkers.history import Violation

RESULTS_FILE = "results.json"


class Suite:
    """One run of the suite into a folder. `interrupted` says that somebody pressed Ctrl-C."""

    def __init__(self, directory: Path, minutes: float, seed: int, progress: ProgressFn) -> None:
        self._directory, self._seed, self._progress = directory, seed, progress
        self._deadline = time.monotonic() + minutes * 60
        self._minutes = minutes
        self.interrupted = False
        self.rows: list[ResultRow] = []
        # those of another run stay until something is measured
        self._has_old_results = (directory / RESULTS_FILE).exists()

    def run(self, environment: ResultRow, sections: Iterable[Section]) -> Path:
        """Measure, and write the report; where it is. A part that fails is told of there, and is not the end."""
        self._add_row(environment)
        for section in sections:
            if section.missing_baselines():
                self._add_note(
                    section, f"Not compared with {section.missing_baselines()}, which is not installed here."
                )
            if self.interrupted:
                self._add_note(section, "Not measured: the run was stopped before.")
            elif self._deadline - time.monotonic() < section.estimated_seconds:
                self._add_note(section, f"Not measured: the {self._minutes:g} minutes of this run were over before.")
            else:
                self._measure(section)
        self._progress("the report is written")
        return html.write_report(self._directory, self.rows)

    def _measure(self, section: Section) -> None:
        try:
            # Closing it ends the nodes of a part that is left in the middle.
            with closing(section.run(self._seed, self._progress)) as batches:
                for rows in batches:
                    for row in rows:
                        self._add_row({"part": section.name, **row})
                    if time.monotonic() > self._deadline:
                        self._add_note(section, f"The {self._minutes:g} minutes of this run were over: it ended here.")
                        break
        except* KeyboardInterrupt:
            self.interrupted = True
            self._add_note(section, "Stopped in the middle.")
        except* (BenchFailed, Violation) as errors:
            self._add_note(section, f"Failed: {_format_errors(errors)}")

    def _add_note(self, section: Section, text: str) -> None:
        self._add_row({"part": section.name, "note": text})

    def _add_row(self, row: ResultRow) -> None:
        self.rows.append(row)
        if self._has_old_results and ("about" in row or "note" in row):
            return
        mode, rows = ("w", self.rows) if self._has_old_results else ("a", [row])
        self._has_old_results = False
        with open(self._directory / RESULTS_FILE, mode, encoding="utf-8") as file:
            file.writelines(json.dumps(each) + "\n" for each in rows)


def _format_errors(errors: BaseExceptionGroup[Any]) -> str:
    messages = (
        _format_errors(each) if isinstance(each, BaseExceptionGroup) else str(each) for each in errors.exceptions
    )
    return "; ".join(messages)


def select_sections(names: Iterable[str]) -> list[Section]:
    """The parts of these names, in the suite's order; all, if there is no name."""
    wanted = set(names) or {section.name for section in SECTIONS}
    return [section for section in SECTIONS if section.name in wanted]
