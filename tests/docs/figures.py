"""Writes the measured figures of the manual from the results of `make release-figures`.

The results and the plots are copied into docs/. In each page, the text between `<!-- figures: NAME -->` and
`<!-- end -->` is then replaced with the output of `TABLES[NAME]`.
"""

import json
import re
import shutil
import textwrap
from itertools import groupby
from pathlib import Path
from statistics import geometric_mean, median

from argosy.bench.plots.scaling import plot_throughput
from argosy.bench.results.compare import read_results
from argosy.bench.suite.suite import RESULTS_FILE
from tests.release.journal import REPORTS, Journal
from tests.release.steps import measurements

ROOT = Path(__file__).resolve().parents[2]
RESULTS = ROOT / "docs/reference/benchmarks.jsonl"
PAGES = (ROOT / "README.md", ROOT / "docs/reference/benchmarks.md")
PAUSES = ("leader_pause_seconds", "quorum_pause_seconds")
REGION = re.compile(r"(<!-- figures: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)
CPU = "cpu_us_per_request_all"
WORST_FEATURES, WORST_FEATURES_IN_README = 10, 5
# Each comparison is (label, peer, operation). Both builds run these.
HEADLINE = (
    ("Puts", "etcd", "put"),
    ("Gets", "etcd", "get"),
    ("Transfers across ranges", "etcd", "transfer"),
    ("Puts through the etcd gateway", "etcd", "etcd-put"),
    ("Gets through the etcd gateway", "etcd", "etcd-get"),
    ("pgbench, select-only", "PostgreSQL", "select-only"),
    ("pgbench, TPC-B-like", "PostgreSQL", "tpcb-like"),
    ("Embedded puts", "SQLite", "embedded-put"),
    ("Embedded gets of recently read keys", "SQLite", "embedded-get"),
    ("Embedded SELECT by primary key", "SQLite", "embedded-select"),
)
# Each load is (label, operation, clients).
ONE_RANGE = (("Puts", "put", 64), ("Gets", "get", 64), ("Puts from one client", "put", 1))
CURVE_NAMES = {"scaling-put": "puts", "scaling-transfer": "transfers"}


def matching(rows, part, **fields):
    """Return the rows of a step that have these values, at their top level or among their parameters."""

    def has_fields(row):
        values = row | row.get("shape", {})
        return all(values.get(name) == value for name, value in fields.items())

    return [row for row in rows if row.get("part") == part and "about" not in row and has_fields(row)]


def find(rows, part, **fields):
    found = matching(rows, part, **fields)
    if len(found) != 1:
        raise SystemExit(f"the step {part} has {len(found)} rows with {fields}, expected one")
    return found[0]


def postgres_name(rows):
    return next(row["peer"] for row in matching(rows, "headline") if row.get("peer", "").startswith("postgresql"))


def peer_name(rows, peer):
    return {"etcd": "etcd", "PostgreSQL": postgres_name(rows), "SQLite": "sqlite3"}[peer]


def number(value, digits=3):
    """Round to significant digits, and write the result without an exponent."""
    rounded = float(f"{value:.{digits}g}")
    return f"{rounded:,.0f}" if rounded >= 10 ** (digits - 1) else f"{rounded:#.{digits}g}"


def milliseconds(microseconds):
    return f"{number(microseconds / 1000, 2)} ms"


def spread(middle, lowest, highest, unit=""):
    return f"{number(middle, 2)}{unit} ({number(lowest, 2)} to {number(highest, 2)})"


def paragraph(text):
    return textwrap.fill(text, 120, break_on_hyphens=False) + "\n"


def table(headings, lines):
    rendered = ["| " + " | ".join(line) + " |\n" for line in (headings, *lines)]
    return "".join([rendered[0], "|---" * len(headings) + "|\n", *rendered[1:]])


def abouts(rows):
    """Return the environment of each step's last benchmark."""
    return {row["part"]: row["about"] for row in rows if "about" in row}


def origin(about):
    release, each = about["versions"]["argosy"].removesuffix(" compiled"), about["machine"]
    hardware = f"{each['cores']} cores ({each['processor']}) with {each['memory_gib']:.0f} GiB of memory"
    return f"Argosy {release} under Python {about['versions']['python']}, on {hardware}"


def machine(rows):
    """Describe the release and the machine of the headline figures, and name the steps that had others."""
    steps_by_origin = {}
    for name, about in abouts(rows).items():
        steps_by_origin.setdefault(origin(about), []).append(f"`{name}`")
    about = abouts(rows)["headline"]
    del steps_by_origin[origin(about)]
    text = (
        f"The figures are those of {origin(about)}. The peers are etcd {about['versions']['etcd']}, PostgreSQL "
        f"{postgres_name(rows).removeprefix('postgresql-')} and SQLite {about['versions']['sqlite3']}."
    )
    for other, steps in steps_by_origin.items():
        text += f" The results named {', '.join(steps)} in `docs/reference/{RESULTS.name}` are those of {other}."
    return paragraph(text)


def ratio(rows, part, peer, **fields):
    """Return the median ratio of Argosy's rate to a peer's, with the lowest and the highest."""
    ratios = find(rows, part, ratio=f"argosy/{peer_name(rows, peer)}", **fields)["runs"]["per_second"]
    return spread(median(ratios), min(ratios), max(ratios))


def both_systems(rows, part, peer, **fields):
    """Return the rows of Argosy and of a peer for one load. A benchmark prints them in that order."""
    ours = find(rows, part, peer="argosy", **fields)
    return ours, next(row for row in rows[rows.index(ours) :] if row.get("peer") == peer_name(rows, peer))


def headline(rows):
    lines = []
    for label, peer, operation in HEADLINE:
        rates = (number(row["per_second"]) for row in both_systems(rows, "headline", peer, operation=operation))
        ratios = (ratio(rows, part, peer, operation=operation) for part in ("headline", "compiled"))
        lines.append((label, peer, *rates, *ratios))
    figures = table(("Workload", "Peer", "Argosy, per second", "Peer, per second", "Ratio", "Ratio, compiled"), lines)
    seconds = abouts(rows)["headline"]["parameters"]["seconds"]
    return "\n".join((figures, paragraph(f"Each run on a cluster lasts {seconds:g} s.")))


def latencies(systems):
    return (milliseconds(row[name]) for row in systems for name in ("p50_us", "p99_us"))


def latency(rows):
    lines = [
        (label, *latencies(both_systems(rows, "headline", peer, operation=operation)))
        for label, peer, operation in HEADLINE
        if peer != "SQLite"
    ]
    return table(("Workload", "p50", "p99", "Peer's p50", "Peer's p99"), lines)


def one_range(rows):
    lines = []
    for label, operation, clients in ONE_RANGE:
        fields = {"operation": operation, "connections": clients}
        systems = both_systems(rows, "one-range", "etcd", **fields)
        rate = number(systems[0]["per_second"])
        lines.append((label, rate, ratio(rows, "one-range", "etcd", **fields), *latencies(systems)))
    return table(("Workload", "Per second", "Ratio to etcd", "p50", "p99", "etcd's p50", "etcd's p99"), lines)


def speed_ups(rows):
    return matching(rows, "scaling", ratio="9/3 nodes")


def curve_summary(rows):
    shape = matching(rows, "scaling", peer="argosy")[0]["shape"]
    factors = [
        f"{row['per_second']:.2f} ± {row['per_second_margin']:.2f} for {CURVE_NAMES[row['operation']]} "
        f"({len(row['runs']['per_second'])} rounds)"
        for row in speed_ups(rows)
    ]
    return paragraph(
        f"All nodes share one machine, and each has {shape['share']:.0%} of a core. Each node adds "
        f"{shape['ranges'] // shape['nodes']} ranges, which the cluster places. Clients choose their keys at random. "
        f"From 3 to 9 nodes, the rate grows by a factor of {' and '.join(factors)}."
    )


def curve(rows):
    measured = matching(rows, "scaling", peer="argosy")
    retries, elections, failed = (sum(row[name] for row in measured) for name in ("retries", "elections", "failed"))
    text = (
        f"The nodes counted {retries:,} retries and {elections:,} elections, and {failed:,} of the operations failed."
    )
    return "\n".join((curve_summary(rows), paragraph(text)))


def planes(rows):
    lines = [
        (row["shape"]["probe"].capitalize(), *(f"{row[name]:.1f} s" for name in PAUSES))
        for row in matching(rows, "planes", operation="planes-outage")
    ]
    return table(("Longest pause of", "Leader killed", "Second member killed, and restarted after 4 s"), lines)


def failover(rows):
    row = find(rows, "failover")
    seconds = spread(row["seconds_median"], row["seconds_min"], row["seconds_max"], " s")
    return paragraph(f"In {row['trials']} trials, the median outage is {seconds}.")


def feature_cases(rows):
    """Return Argosy's row, the peer's row and their ratios for the large input of each case, the worst case first."""
    case_rows = [row for row in matching(rows, "features") if "size" in row["shape"]]
    cases = [list(group)[-3:] for _, group in groupby(case_rows, key=lambda row: row["operation"])]
    return sorted(cases, key=lambda case: -case[-1][CPU])


def mean_ratio(cases):
    return number(geometric_mean(ratios[CPU] for *_, ratios in cases), 2)


def feature_summary(rows):
    cases = feature_cases(rows)
    worst = [
        f"{number(ratios[CPU], 2)} for `{ours['operation']}` against {theirs['peer']}"
        for ours, theirs, ratios in cases[:WORST_FEATURES_IN_README]
    ]
    return paragraph(
        f"Over the {len(cases)} cases of `argosy bench features`, Argosy needs {mean_ratio(cases)} times the CPU time "
        f"of its peers, as a geometric mean. "
        f"The highest, and thus worst, of these ratios are {', '.join(worst[:-1])} and {worst[-1]}."
    )


def features(rows):
    cases = feature_cases(rows)
    by_interface = {}
    for case in cases:
        by_interface.setdefault(f"`{case[0]['operation'].partition('-')[0]}`", []).append(case)
    means = [(name, str(len(each)), mean_ratio(each)) for name, each in (by_interface | {"All": cases}).items()]
    worst = [
        (f"`{ours['operation']}`", theirs["peer"], number(ours[CPU]), number(theirs[CPU]), number(ratios[CPU], 2))
        for ours, theirs, ratios in cases[:WORST_FEATURES]
    ]
    return "\n".join(
        (
            table(("Interface", "Cases", "Geometric mean of the ratios"), means),
            table(("Worst cases", "Peer", "Argosy, µs", "Peer, µs", "Ratio"), worst),
        )
    )


TABLES = {
    each.__name__: each
    for each in (
        machine,
        headline,
        latency,
        one_range,
        curve,
        curve_summary,
        planes,
        failover,
        features,
        feature_summary,
    )
}


def filled(text, rows):
    """Return the text of a page with its figures written from these results."""
    return REGION.sub(lambda match: f"{match[1]}\n{TABLES[match[2]](rows)}\n{match[3]}", text)


def has_wrong_build(row):
    """Return whether a step ran on the other build, as it does when the compiled one is out of date."""
    return "about" in row and (row["about"]["versions"]["build"] == "interpreted") == ("compiled" in row["part"])


def collect(directory, published):
    """Return the rows of all steps, without timelines. A step that was not run keeps its `published` rows."""
    journal = Journal(directory)
    rows, problems = [], []
    for name in (step.name for step in measurements() if step.name != "build"):
        if journal.result(name) is None:
            rows += [row for row in published if row["part"] == name]
        elif journal.has_passed(name):
            measured = [{"part": name, **row} for row in read_results(directory / name / RESULTS_FILE)]
            rows += [row for row in measured if "about" in row][-1:]  # A step can run several benchmarks.
            rows += [row for row in measured if "about" not in row]
            if any(map(has_wrong_build, measured)):
                problems.append(f"{name}: it measured the wrong build.")
        else:
            problems.append(f"{name}: it has failed, or ran on other code.")
    if problems:
        raise SystemExit("\n".join(["The results are incomplete. Run `make release-figures ONLY=STEP`.", *problems]))
    for row in rows:
        row.pop("timeline", None)
    return rows


def main(directory):
    rows = collect(directory, read_results(RESULTS))
    for page, text in [(page, filled(page.read_text(), rows)) for page in PAGES]:
        page.write_text(text)
    RESULTS.write_text("".join(json.dumps(row) + "\n" for row in rows))
    plot_throughput(matching(rows, "scaling")).savefig(ROOT / "docs/images/scaling.png")
    if Journal(directory).has_passed("planes"):
        shutil.copyfile(directory / "planes/planes.png", ROOT / "docs/images/planes.png")


if __name__ == "__main__":
    main(REPORTS / "figures")
