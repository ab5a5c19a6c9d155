"""The tables of `argosy bench planes`, with a timeline of the outages."""

from collections.abc import Iterator, Sequence

from rich.console import RenderableType
from rich.text import Text

from argosy.bench.results.statistics import ResultRow
from argosy.bench.results.tables import COLUMN_GAP, format_cell, plain_table

RATE_HEADINGS = ("requests per second", "ranges", "timestamps", "heartbeats and routes", "failed")
RATE_FIELDS = ("data_per_second", "timestamps_per_second", "control_per_second", "failed")
PAUSE_HEADINGS = ("longest pause in seconds", "leader lost", "quorum lost", "failed")
PAUSE_FIELDS = ("leader_pause_seconds", "quorum_pause_seconds", "failed")
SLOT_SECONDS_MIN = 0.2  # A shorter slot could fall between two operations of a healthy probe.


def planes_tables(rows: Sequence[ResultRow], width: int) -> Iterator[RenderableType]:
    """Yield the requests to both planes, the pauses during the outages, and their timeline."""
    rates = [
        [f"{row['operation'].removeprefix('planes-')} on {row['shape']['nodes']} nodes", *_cells(row, RATE_FIELDS)]
        for row in rows
        if "timeline" not in row
    ]
    yield plain_table(RATE_HEADINGS, rates)
    if probes := [row for row in rows if "timeline" in row]:
        yield plain_table(PAUSE_HEADINGS, [[row["shape"]["probe"], *_cells(row, PAUSE_FIELDS)] for row in probes])
        yield _timeline(probes, width)


def _cells(row: ResultRow, fields: Sequence[str]) -> list[str]:
    return [format_cell(row[field]) for field in fields]


def _timeline(probes: Sequence[ResultRow], width: int) -> Text:
    events = probes[0]["timeline"]["events"]
    margin = max(map(len, [*events, *(row["shape"]["probe"] for row in probes)])) + COLUMN_GAP
    slot_count = max(1, min(width - margin, int(events["end"] / SLOT_SECONDS_MIN)))
    slot_seconds = events["end"] / slot_count
    lines = [f"Each # is {slot_seconds:.1f} s with a success."]
    for row in probes:
        served = {int(at / slot_seconds) for at in row["timeline"]["successes"]}
        marks = "".join("#" if slot in served else "." for slot in range(slot_count))
        lines.append(row["shape"]["probe"].ljust(margin) + marks)
    lines += [name.ljust(margin + int(at / slot_seconds)) + "^" for name, at in events.items() if name != "end"]
    return Text("\n".join(lines))
