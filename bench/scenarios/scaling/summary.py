"""The tables and the closing sentence of `argosy bench scaling`."""

from collections import Counter
from collections.abc import Iterator, Sequence

from rich.console import Group, RenderableType
from rich.text import Text

from argosy.bench.results.intervals import Interval, ratio_interval
from argosy.bench.results.statistics import BASE_NODES, ResultRow
from argosy.bench.results.tables import format_cell, plain_table

HEADINGS = ("nodes", "per second", "speed-up", "efficiency", "p50 ms", "p99 ms", "failed", "limit")
HALF_LOAD_HEADINGS = ("nodes", "per second", "p50 ms", "p99 ms", "uncapped p50", "uncapped p99", "cap adds")
# The limits that make a figure a lower bound, each with its cause and its remedy.
WARNINGS = {
    "machine": ("this machine was saturated", "lower --share, or stop other programs"),
    "load": ("the load could not keep up", "raise --processes"),
    "latency": ("the load did not saturate the nodes", "raise --inflight"),
    "one node": ("one node held back the others", "compare share_used and leaders_per_node in --json"),
}


def scaling_tables(rows: Sequence[ResultRow], width: int) -> Iterator[RenderableType]:
    """Yield a table for each workload and system, one with the ratios, and the conclusion."""
    for (peer, workload), curve in _curves(rows).items():
        base = _base(curve)
        title = f"{workload} on {peer}, against {_format_nodes(base)}"
        if "share" in base["shape"]:
            title += f", with {base['shape']['share']:g} of a core per node"
        yield Group(Text(title, style="bold"), plain_table(HEADINGS, [_line(row, base) for row in curve]))
        if "half_load_p50_us" in base:
            title = f"{workload} at half of that rate, in an open loop"
            yield Group(Text(title, style="bold"), plain_table(HALF_LOAD_HEADINGS, list(map(half_load_line, curve))))
    figures = ("per_second", "per_second_min", "per_second_max")
    ratios = [
        [f"{_workload(row)}, {row['ratio']}", *(f"{row[name]:.2f}" for name in figures)]
        for row in rows
        if "ratio" in row
    ]
    if ratios:
        yield plain_table(("ratio", "mean", "worst round", "best round"), ratios)
    yield Text(conclusion(rows))


def conclusion(rows: Sequence[ResultRow]) -> str:
    """Return one sentence on how Argosy's throughput has grown, with every reason to doubt it."""
    findings: dict[str, list[str]] = {}  # by the sizes that they concern
    for (peer, workload), curve in _curves(rows).items():
        base, largest = _base(curve), curve[-1]
        if peer != "argosy":
            continue
        if _nodes(largest) == _nodes(base):
            subject = f"on {_format_nodes(base)}, throughput was"
            finding = f"{format_cell(base['per_second'])} per second for {workload}"
        else:
            subject = f"from {_nodes(base)} to {_format_nodes(largest)}, throughput changed by a factor of"
            finding = f"{_speed_up(largest, base)} for {workload}{_doubts(largest, base)}"
        findings.setdefault(subject, []).append(finding)
    sentence = "; ".join(f"{subject} {_listed(each)}" for subject, each in findings.items())
    limits = {row.get("limit") for row in rows}
    if causes := [f"{cause} ({remedy})" for limit, (cause, remedy) in WARNINGS.items() if limit in limits]:
        sentence += f", but some rates are only lower bounds, because {_listed(causes)}"
    if any(row.get("best_case") for row in rows):
        sentence += "; ranges that are placed by hand show the best case (compare --realistic)"
    if any("retries" in row for row in rows):
        retries, elections = (sum(row.get(name, 0) for row in rows) for name in ("retries", "elections"))
        sentence += f"; the nodes counted {retries:,} redirects or other retries, and {elections:,} elections"
    sentence += _failures([row for row in rows if "peer" in row])
    return f"{sentence[:1].upper()}{sentence[1:]}."


def _failures(rows: Sequence[ResultRow]) -> str:
    """Return a clause on failed operations. `failures` also covers the time outside the runs, unlike `failed`."""
    errors: Counter[str] = Counter()
    for row in rows:
        errors.update(row.get("failures", {}))
    total = errors.total() + sum(row["failed"] for row in rows if "failures" not in row)
    clause = f"; {total:,} of the operations failed" if total else ""
    kinds = [f"{count:,} with {name}" for name, count in errors.most_common()]
    return f"{clause} ({_listed(kinds)}, warm-ups included)" if kinds else clause


def half_load_line(row: ResultRow) -> list[str]:
    """Return the cells under `HALF_LOAD_HEADINGS`. The last is the difference between the two medians."""
    latencies = [row[f"{load}_{rank}_us"] for load in ("half_load", "uncapped") for rank in ("p50", "p99")]
    added = f"{(row['half_load_p50_us'] - row['uncapped_p50_us']) / 1000:,.1f}"
    return [
        str(_nodes(row)),
        format_cell(row["half_load_per_second"]),
        *(f"{each / 1000:,.1f}" for each in latencies),
        "unknown" if row["half_load_limited_by_load"] or row["uncapped_limited_by_load"] else added,
    ]


def _speed_up(row: ResultRow, base: ResultRow) -> Interval:
    return ratio_interval(row["runs"]["per_second"], base["runs"]["per_second"])


def _doubts(row: ResultRow, base: ResultRow) -> str:
    """Return a remark in parentheses if a speed-up is unreliable."""
    doubts = []
    speed_up = _speed_up(row, base)
    if not speed_up.is_narrow:
        doubts.append("it needs more --runs")
    if base["limit"] != "cap":
        doubts.append("the baseline did not use its whole share")
    if speed_up.ratio - speed_up.margin > _nodes(row) / _nodes(base):
        doubts.append("it exceeds the growth in CPU")
    return f" (unreliable: {_listed(doubts)})" if doubts else ""


def _curves(rows: Sequence[ResultRow]) -> dict[tuple[str, str], list[ResultRow]]:
    """Return the measurements of each system and workload, by size."""
    curves: dict[tuple[str, str], list[ResultRow]] = {}
    for row in rows:
        if "peer" in row:
            curves.setdefault((row["peer"], _workload(row)), []).append(row)
    return {name: sorted(curve, key=_nodes) for name, curve in curves.items()}


def _base(curve: Sequence[ResultRow]) -> ResultRow:
    """Return the row of three nodes if a larger size follows, and otherwise the first."""
    return next((row for row in curve[:-1] if _nodes(row) == BASE_NODES), curve[0])


def _line(row: ResultRow, base: ResultRow) -> list[str]:
    speed_up = _speed_up(row, base)
    is_comparable = min(_nodes(row), BASE_NODES) == min(_nodes(base), BASE_NODES)  # Both keep as many copies.
    return [
        str(_nodes(row)),
        format_cell(row["per_second"]),
        "1.00" if row is base else str(speed_up),
        f"{speed_up.ratio * _nodes(base) / _nodes(row):.0%}" if is_comparable else "-",
        f"{row['p50_us'] / 1000:,.1f}",
        f"{row['p99_us'] / 1000:,.1f}",
        format_cell(row["failed"]),
        row["limit"],
    ]


def _workload(row: ResultRow) -> str:
    return str(row["operation"]).removeprefix("scaling-")


def _nodes(row: ResultRow) -> int:
    return int(row["shape"]["nodes"])


def _format_nodes(row: ResultRow) -> str:
    return "1 node" if _nodes(row) == 1 else f"{_nodes(row)} nodes"


def _listed(items: Sequence[str]) -> str:
    return items[0] if len(items) == 1 else f"{', '.join(items[:-1])} and {items[-1]}"
