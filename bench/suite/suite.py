"""Runs the sections of the suite in order within a time limit, and reports on those that were measured.

Each row is appended to the result file as a JSON line as soon as it exists. The report is built from these rows alone.
"""

import json
import time
from collections.abc import Collection, Iterable
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

from argosy.bench.command.section import Section
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.suite import html
from argosy.bench.suite.sections import SECTIONS
from argosy.testing.checkers.history import Violation

RESULTS_FILE = "results.json"


class Suite:
    """One run of the suite, with its output in `directory`. `interrupted` is set after Ctrl-C."""

    def __init__(self, directory: Path, minutes: float, seed: int, progress: ProgressFn) -> None:
        self._directory, self._seed, self._progress = directory, seed, progress
        self._deadline = time.monotonic() + minutes * 60
        self._minutes = minutes
        self.interrupted = False
        self.rows: list[ResultRow] = []
        # The results of an earlier run are kept until this run has measured something.
        self._has_old_results = (directory / RESULTS_FILE).exists()

    def run(self, environment: ResultRow, sections: Iterable[Section]) -> Path:
        """Run the sections, write the report and return its path. A failed section gets a note, and the rest go on."""
        self._add_row(environment)
        for section in sections:
            if section.missing_baselines():
                self._add_note(section, f"Not compared with {section.missing_baselines()}, which is not installed.")
            if self.interrupted:
                self._add_note(section, "Not measured: the run was interrupted.")
            elif reason := section.unmet_requirement():
                self._add_note(section, f"Not measured: {reason}.")
            elif self._deadline - time.monotonic() < section.estimated_seconds:
                self._add_note(section, f"Not measured: it did not fit in the time limit of {self._minutes:g} minutes.")
            else:
                self._measure(section)
        self._progress("writing the report")
        return html.write_report(self._directory, self.rows)

    def _measure(self, section: Section) -> None:
        try:
            # Closing the generator stops the nodes of a section that ends early.
            with closing(section.run(self._seed, self._progress)) as batches:
                for rows in batches:
                    for row in rows:
                        self._add_row({"part": section.name, **row})
                    if time.monotonic() > self._deadline:
                        self._add_note(
                            section, f"Stopped here: the time limit of {self._minutes:g} minutes was reached."
                        )
                        break
        except* KeyboardInterrupt:
            self.interrupted = True
            self._add_note(section, "Interrupted before the section was complete.")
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


def select_sections(names: Collection[str], full: bool = False) -> list[Section]:
    """Return the named sections in suite order. Without names, return the main sections, or all of them if `full`."""
    selected = [each for each in SECTIONS if (each.name in names if names else full or not each.full_only)]
    return [replace(each, run=each.full_run) if full and each.full_run else each for each in selected]
