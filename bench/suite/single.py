"""The sections of a report on single benchmarks, whose `--json` output names none."""

from collections.abc import Iterator, Sequence

from argosy.bench.command.section import RowBatches, Section
from argosy.bench.results.console import ProgressFn, flatten_row
from argosy.bench.results.statistics import ResultRow
from argosy.bench.results.tables import heading_of
from argosy.bench.scenarios.scaling.summary import conclusion
from argosy.bench.suite.sections import SECTIONS

SECTION_BY_COMMAND = {"simulated-scale": "simulated", "tpch": "analytics"}  # The others have their section's name.


def assign_parts(rows: Sequence[ResultRow]) -> Iterator[ResultRow]:
    """Yield the rows, each with the `part` of the command that the last environment row has named."""
    command = ""
    for row in rows:
        if "about" in row:
            command = row["about"]["command"]
            yield row
        elif command:
            is_ycsb = row.get("operation", "").startswith("ycsb-")
            yield row | {"part": "ycsb" if is_ycsb else SECTION_BY_COMMAND.get(command, command)}


def sections_of(rows: Sequence[ResultRow]) -> list[Section]:
    """Return a section for each part, with all fields of its rows, and with the suite's plot if there is one.

    The suite's texts are left out, because they describe its own parameters.
    """
    plots = {each.name: each.plot for each in SECTIONS}
    sections = []
    for name in dict.fromkeys(row["part"] for row in rows if "part" in row):
        own_rows = [row for row in rows if row.get("part") == name]
        section = Section(
            name=name,
            title=f"Benchmark: {name}",
            text=(conclusion(own_rows),) if name == "scaling" else (),
            columns={field: heading_of(field) for row in own_rows for field in flatten_row(row) if field != "part"},
            estimated_seconds=0.0,
            run=_already_measured,
            plot=plots.get(name, ""),
        )
        sections.append(section)
    return sections


def _already_measured(seed: int, progress: ProgressFn) -> RowBatches:
    yield from ()
