"""The report: one HTML file with embedded plots, plus the same plots as PNG files.

The report depends only on the suite's rows, so it can be rebuilt from a result file. It must be understandable without
the source code, so it describes the machine, the measurements, the axes and the bottlenecks. The page is also
well-formed XML, which a test relies on.
"""

import base64
from collections.abc import Iterable, Sequence
from html import escape
from pathlib import Path
from typing import Any

from argosy.bench.command.section import Section
from argosy.bench.results.console import flatten_row, format_ranges
from argosy.bench.results.statistics import ResultRow
from argosy.bench.results.tables import format_cell
from argosy.bench.scenarios.scaling.measurement import LIMITS
from argosy.bench.suite.sections import SECTIONS
lazy from argosy.bench.plots.style import to_png

REPORT_FILE = "report.html"
OPENING_SECTION = "scaling"  # It comes before the summary, and its plot comes before its text.
STYLE = """
body { font: 16px/1.5 system-ui, sans-serif; color: #22282d; max-width: 68rem; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.7rem } h2 { font-size: 1.25rem; margin-top: 2.6rem; padding-top: 1.2rem }
h2 { border-top: 1px solid #dde2e6 }
img { max-width: 100%; height: auto } p { max-width: 50rem } dt { font-weight: 600 } dd { margin: 0 0 .5rem 1.2rem }
.scroll { overflow-x: auto } table { border-collapse: collapse; font-size: .85rem; margin: .8rem 0 }
th, td { padding: .25rem .6rem; border-bottom: 1px solid #e3e6e8; text-align: left; vertical-align: top }
td.number { text-align: right; font-variant-numeric: tabular-nums; white-space: nowrap } th { font-weight: 600 }
.note { background: #fff4e0; border-left: 4px solid #d9822b; padding: .4rem .8rem }
"""
ONE_MACHINE = (
    "on one machine. The nodes, the baseline systems and the load generator shared that machine's cores and "
    "communicated over loopback."
)
RUNNING_CLUSTER = "on a running cluster. The machine below only generated the load."
GLOSSARY = (
    ("per second", "Requests completed per second: the median of the runs, next to the slowest and fastest run."),
    ("p50, p99", "The median and the 99th percentile of the latency, measured at the client."),
    (
        "CPU µs per request",
        "The CPU time of all servers and their child processes per request, in microseconds. Unlike "
        "throughput, it depends little on other activity on the machine.",
    ),
    (
        "client cores",
        "The fraction of a core that the load generator used. It runs on the same machine as the servers.",
    ),
    (
        "other cores",
        "The number of cores that other programs used. If it is not close to 0, the machine was shared, and "
        "throughput and latency are less reliable than CPU time per request.",
    ),
    (
        "ratio",
        "Argosy's result divided by the baseline's, for each pair of alternating runs. Tables give the "
        "median, and for throughput also the minimum and maximum. Argosy is ahead if the ratio is above 1 "
        "for throughput, or below 1 for latency and CPU time.",
    ),
    (
        "range, replica",
        "A range is a contiguous span of keys. It has three replicas on different nodes, one of which is the leader.",
    ),
)


def write_report(directory: Path, rows: Sequence[ResultRow], sections: Sequence[Section] | None = None) -> Path:
    """Write the report and its plots into `directory`, and return its path. `sections` default to the suite's."""
    sections = [each for each in sections or SECTIONS if any(row.get("part") == each.name for row in rows)]
    images = {}
    for section in sections:
        figure = section.draw(_section_rows(section, rows))
        if figure is not None:
            images[section.name] = to_png(figure)
            (directory / f"{section.name}.png").write_bytes(images[section.name])
    path = directory / REPORT_FILE
    path.write_text(render_page(sections, rows, images), encoding="utf-8")
    return path


def render_page(sections: Sequence[Section], rows: Sequence[ResultRow], images: dict[str, bytes]) -> str:
    """Return the complete HTML page."""
    environment: ResultRow = next((row["about"] for row in rows if "about" in row), {})
    setting = RUNNING_CLUSTER if environment.get("parameters", {}).get("connect") else ONE_MACHINE
    rendered = {section.name: _render_section(section, rows, images.get(section.name)) for section in sections}
    body = [
        "<h1>Argosy benchmark report</h1>",
        *(rendered.pop(name) for name in (OPENING_SECTION,) if name in rendered),
        "<h2>About this report</h2>",
        _paragraph(
            "Argosy is a distributed, transactional, ordered key-value database in Python. This report shows its "
            f"performance {setting} Every commit was synced to disk, and every value read was verified."
        ),
        _render_environment(environment),
        _render_summary(sections, rows),
        "<h2>How to read this report</h2>",
        "<dl>" + "".join(f"<dt>{escape(word)}</dt><dd>{escape(text)}</dd>" for word, text in GLOSSARY) + "</dl>",
        _paragraph("In the plots, bars, lines and the numbers above bars show medians. Each dot is one run."),
        *rendered.values(),
    ]
    head = f'<meta charset="utf-8" /><title>Argosy benchmark report</title><style>{STYLE}</style>'
    return f'<!DOCTYPE html>\n<html lang="en"><head>{head}</head>\n<body>\n{chr(10).join(body)}\n</body></html>\n'


def _section_rows(section: Section, rows: Iterable[ResultRow]) -> list[ResultRow]:
    """Return the section's result rows, without its notes."""
    return [row for row in rows if row.get("part") == section.name and "note" not in row]


def _render_environment(environment: ResultRow) -> str:
    machine, versions = environment.get("machine", {}), environment.get("versions", {})
    facts = [
        ("date", environment.get("time", "")),
        ("machine", f"{machine.get('processor', '')}, {machine.get('cores', '')} cores, "
                    f"{machine.get('memory_gib', '')} GiB of memory, {machine.get('system', '')}"),
        ("versions", ", ".join(f"{name} {text}" for name, text in versions.items())),
        ("command", f"argosy bench {environment.get('command', '')}: "
                    + ", ".join(f"{name} {value}" for name, value in environment.get("parameters", {}).items())),
    ]  # fmt: skip
    return _table(("", ""), [[name, text] for name, text in facts])


def _render_summary(sections: Sequence[Section], rows: Sequence[ResultRow]) -> str:
    """Render the ratios of all sections with their spread."""
    cells: list[list[Any]] = []
    for section in sections:
        for row in _section_rows(section, rows) if section.in_summary else ():
            if "ratio" not in row or "per_second" not in row:
                continue
            shape = row.get("shape", {})
            load = ""
            if "inflight" in shape and "ranges" in shape:
                load = f", {shape['connections']} × {shape['inflight']}, {format_ranges(shape['ranges'])}"
            if isolation := row.get("isolation") or shape.get("isolation"):
                load = f", {isolation}"
            spread = f"{row.get('per_second_min', '')} to {row.get('per_second_max', '')}"
            cpu = row.get("cpu_us_per_request_all", "")
            cells.append([section.title, f"{row['operation']}{load}", row["ratio"], row["per_second"], spread, cpu])
    summary = "<h2>Summary</h2>"
    if cells:
        headings = ("section", "operation", "ratio", "throughput, median", "min to max", "CPU per request")
        summary += _table(headings, cells)
    return summary


def _render_section(section: Section, rows: Sequence[ResultRow], image: bytes | None) -> str:
    section_rows = _section_rows(section, rows)
    pieces = [f'<h2 id="{escape(section.name)}">{escape(section.title)}</h2>', *map(_paragraph, section.text)]
    notes = [row["note"] for row in rows if row.get("part") == section.name and "note" in row]
    pieces += [f'<p class="note">{escape(note)}</p>' for note in notes]
    if image is not None:
        text = base64.b64encode(image).decode("ascii")
        position = 1 if section.name == OPENING_SECTION else len(pieces)
        pieces.insert(position, f'<p><img alt="{escape(section.title)}" src="data:image/png;base64,{text}" /></p>')
    limits = sorted(LIMITS.keys() & {row.get("limit") for row in section_rows})
    pieces += [_paragraph(f"Bottleneck “{each}”: {LIMITS[each]}.") for each in limits]
    if section_rows:
        pieces.append(_results_table(section, section_rows))
    return "\n".join(pieces)


def _results_table(section: Section, rows: Sequence[ResultRow]) -> str:
    """Render the section's columns that some row has, and the rows that have one of them."""
    lines = [flatten_row(row) for row in rows]
    columns = {name: head for name, head in section.columns.items() if any(name in line for line in lines)}
    cells = [[line.get(name, "") for name in columns] for line in lines if columns.keys() & line.keys()]
    return _table(tuple(columns.values()), cells)


def _paragraph(text: str) -> str:
    return f"<p>{escape(text)}</p>"


def _table(headings: Sequence[str], rows: Iterable[Sequence[Any]]) -> str:
    header_cells = "".join(f"<th>{escape(head)}</th>" for head in headings)
    header = f"<thead><tr>{header_cells}</tr></thead>" if any(headings) else ""
    body = "".join("<tr>" + "".join(map(_cell, row)) + "</tr>" for row in rows)
    return f'<div class="scroll"><table>{header}<tbody>{body}</tbody></table></div>'


def _cell(value: Any) -> str:
    if isinstance(value, (int, float)):
        return f'<td class="number">{format_cell(value)}</td>'
    return f"<td>{escape(format_cell(value))}</td>"
