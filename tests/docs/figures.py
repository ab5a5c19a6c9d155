"""Writes the measured figures of the manual from the results of `make release-figures`.

The results and the plots are copied into docs/. In each page, the text between `<!-- figures: NAME -->` and
`<!-- end -->` is then replaced with the output of `TABLES[NAME]`.
"""

import json
import re
import shutil
import sys
import textwrap
from pathlib import Path
from statistics import median

from argosy.bench.results.compare import read_results
from argosy.bench.scenarios.scaling.summary import HALF_LOAD_HEADINGS, half_load_line
from argosy.bench.suite.plots.scaling import plot_throughput
from argosy.bench.suite.suite import RESULTS_FILE
from tests.release.journal import REPORTS, Journal
from tests.release.steps import measurements

ROOT = Path(__file__).resolve().parents[2]
RESULTS = ROOT / "docs/reference/benchmarks.jsonl"
PAGES = (ROOT / "README.md", ROOT / "docs/reference/benchmarks.md")
COPIED_PLOTS = ("elasticity", "planes")
PAUSES = ("leader_pause_seconds", "quorum_pause_seconds")
REGION = re.compile(r"(<!-- figures: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)
STEPS_WITHOUT_ROWS = ("build", "shortcuts")
# These run on 100 ranges, with 64 clients.
SHARDED_OPERATIONS = {
    "put": "Puts",
    "get": "Gets",
    "transfer": "Transfers across ranges",
    "etcd-put": "Puts through the etcd gateway",
    "etcd-get": "Gets through the etcd gateway",
}
ETCD_OPERATIONS = {"transfer": "compare-and-put"}  # etcd's counterpart, where it has another name.
# Each comparison is (label, step, operation, further fields that select the row).
COMPARISONS = {
    "etcd": (
        *((f"{name}, 64 clients", "headline", operation, {}) for operation, name in SHARDED_OPERATIONS.items()),
        ("Puts on one range, 64 clients", "one-range", "put", {"connections": 64}),
        ("Puts on one range, one client", "one-range", "put", {"connections": 1}),
        ("Gets on one range, 64 clients", "one-range", "get", {}),
        ("Compare-and-set on one range, 64 clients", "coordination", "compare-and-set", {}),
        ("Hand-overs of a lock, 8 clients", "coordination", "lock", {}),
        ("Events to 100 watchers", "coordination", "watch-events", {}),
        ("Puts that each wait for their event", "coordination", "watch-latency", {}),
    ),
    "PostgreSQL": (
        ("pgbench, select-only", "headline", "select-only", {}),
        ("pgbench, TPC-B-like", "headline", "tpcb-like", {}),
        ("Derived from TPC-C, READ COMMITTED", "headline", "tpcc", {}),
        ("Derived from TPC-C, SERIALIZABLE", "serializable", "tpcc", {}),
        ("COPY, rows loaded", "sql-bulk", "sql-bulk-copy", {}),
        ("CREATE INDEX, rows indexed", "sql-bulk", "sql-bulk-create-index", {}),
        ("`count(*)`, rows counted", "sql-bulk", "sql-bulk-count", {}),
        ("DELETE of every tenth row, rows scanned", "sql-bulk", "sql-bulk-delete", {}),
    ),
    "SQLite": (
        ("Embedded gets of recently read keys", "headline", "embedded-get", {}),
        ("Embedded puts", "headline", "embedded-put", {}),
        ("SELECT by primary key", "sql", "sql-select", {}),
        ("UPDATE by primary key", "sql", "sql-update", {}),
        ("Aggregates of 100,000 rows", "sql", "sql-aggregate", {}),
    ),
}
CURVE_NAMES = {"scaling-put": "puts", "scaling-transfer": "transfers", "scaling-tpcc": "this workload"}
# Each line is (case, label, template for the fields of the case's row).
LARGE_CASES = (
    ("load", "Load", "{mib_per_second:.0f} MiB/s"),
    ("full-backup", "First GiB of a full backup", "{mib_per_second:.0f} MiB/s"),
    ("incremental-backup", "Incremental backup of one key", "{seconds} s"),
    ("restart", "From a start to the first read", "{start_seconds} s"),
    ("restart", "CPU of a get just after that", "{cpu_of_small:.1f} times that in a store of 32 MiB"),
    ("cold-gets", "Gets with an empty page cache", "{per_second:,}/s after a start, and {later_per_second:,}/s later"),
    ("cold-scan", "p99 of cached gets", "{p99_ms:.0f} ms beside a scan from the disk, and {alone_p99_ms:.0f} ms alone"),
    ("old-versions", "CPU of reading 500 rows", "{cpu_of_fresh:.1f} times as much after {updates:,} updates"),
    ("drop", "CPU of dropping a table", "{cpu_seconds} s for {table_rows:,} rows"),
    ("text-search", "Search for a rare word", "{rare_ms:.1f} ms in {documents:,} documents"),
    ("idle", "Idle node, whose safe point advances every 2 s", "{cpu_percent}% of a core"),
)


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


def ratio_name(rows, peer):
    return "argosy/" + {"etcd": "etcd", "PostgreSQL": postgres_name(rows), "SQLite": "sqlite3"}[peer]


def number(value, digits=3):
    """Round to significant digits, and write the result without an exponent."""
    rounded = float(f"{value:.{digits}g}")
    return f"{rounded:,.0f}" if rounded >= 10 ** (digits - 1) else f"{rounded:#.{digits}g}"


def milliseconds(microseconds):
    return f"{number(microseconds / 1000, 2)} ms"


def spread(middle, lowest, highest, unit=""):
    return f"{number(middle, 2)}{unit} ({number(lowest, 2)} to {number(highest, 2)})"


def ratio(row):
    return spread(row["per_second"], row["per_second_min"], row["per_second_max"])


def verdict(middle, lowest, highest):
    factor = number(max(middle, 1 / middle), 2)
    text = "as fast" if factor == "1.0" else f"{factor} times {'faster' if middle > 1 else 'slower'}"
    return f"{text}, but runs disagree" if lowest < 1 < highest and factor != "1.0" else text


def table(headings, lines):
    rendered = ["| " + " | ".join(line) + " |\n" for line in (headings, *lines)]
    return "".join([rendered[0], "|---" * len(headings) + "|\n", *rendered[1:]])


def ratios_of(rows, part, peer, **fields):
    """Return the median, the lowest and the highest ratio to a peer."""
    ratios = find(rows, part, ratio=ratio_name(rows, peer), **fields)["runs"]["per_second"]
    return median(ratios), min(ratios), max(ratios)


def compared(rows):
    """Yield the cells of each line of the summary."""
    for peer, comparisons in COMPARISONS.items():
        for label, part, operation, fields in comparisons:
            selection = {"operation": operation, **fields}
            rate = find(rows, part, peer="argosy", **selection)["per_second"]
            ratios = ratios_of(rows, part, peer, **selection)
            compiled = spread(*ratios_of(rows, "compiled", peer, **selection)) if part == "headline" else ""
            yield label, peer, number(rate), spread(*ratios), verdict(*ratios), compiled
    speed = 1 / find(rows, "analytics", operation="tpch-all")["cpu_ratio"]
    yield "22 analytic queries", "SQLite", "", number(speed, 2), verdict(speed, speed, speed), ""


def summary(rows):
    headings = ("Workload", "Peer", "Argosy, per second", "Ratio", "Argosy is", "Ratio, compiled")
    return table(headings, compared(rows))


def both_systems(rows, part, operation, **fields):
    """Return the rows of Argosy and of etcd for one load."""
    ours = find(rows, part, peer="argosy", operation=operation, **fields)
    theirs = find(rows, part, peer="etcd", operation=ETCD_OPERATIONS.get(operation, operation), **fields)
    return ours, theirs


def headline(rows):
    """Return the README's table. A sentence adds the other peers, because the ratios to them are the lowest."""

    def share(peer, operation):
        return number(ratios_of(rows, "headline", peer, operation=operation)[0], 2)

    lines = []
    for operation, name in SHARDED_OPERATIONS.items():
        cells = [name]
        for row in both_systems(rows, "headline", operation):
            cells += [number(row["per_second"]), milliseconds(row["p99_us"])]
        lines.append((*cells, spread(*ratios_of(rows, "headline", "etcd", operation=operation))))
    figures = table(("64 clients", "Argosy, per second", "p99", "etcd, per second", "p99", "Ratio of rates"), lines)
    text = (
        f"In pgbench's TPC-B-like workload, Argosy reaches {share('PostgreSQL', 'tpcb-like')} of PostgreSQL's rate. "
        f"An embedded database reaches {share('SQLite', 'embedded-put')} of SQLite's rate for puts. For gets of "
        f"recently read keys, the ratio is {share('SQLite', 'embedded-get')}."
    )
    return "\n".join((figures, textwrap.fill(text, 120) + "\n"))


def hardware(about):
    each = about["machine"]
    return f"{each['cores']} cores ({each['processor']}) and {each['memory_gib']:.0f} GiB of memory"


def machine(rows):
    """Describe the machine and the release of the headline figures, and name the steps that had others."""
    abouts = {row["part"]: row["about"] for row in rows if "about" in row}
    steps_by_origin = {}
    for name, about in abouts.items():
        release = about["versions"]["argosy"].removesuffix(" compiled")
        steps_by_origin.setdefault((release, hardware(about)), []).append(f"`{name}`")
    versions = abouts["headline"]["versions"]
    del steps_by_origin[versions["argosy"], hardware(abouts["headline"])]
    postgres = postgres_name(rows).removeprefix("postgresql-")
    text = (
        f"The figures on this page come from `make release-figures`, while nothing else ran on a virtual "
        f"machine with {hardware(abouts['headline'])}. It measured Argosy {versions['argosy']} under Python "
        f"{versions['python']}, beside etcd {versions['etcd']}, PostgreSQL {postgres} and SQLite "
        f"{versions['sqlite3']}. The figures are those of the interpreted build, unless a column says otherwise. "
        f"`make figures` copies the results to `docs/reference/{RESULTS.name}`, and the tables and plots to this page."
    )
    for (version, other), steps in steps_by_origin.items():
        text += f" The results named {', '.join(steps)} there are those of Argosy {version}, on {other}."
    return textwrap.fill(text, 120) + "\n"


def latency(rows):
    lines = []
    for label, part, operation, fields in (
        ("Put", "headline", "put", {}),
        ("Get", "headline", "get", {}),
        ("Transfer across ranges", "headline", "transfer", {}),
        ("Put from one client, on one range", "one-range", "put", {"connections": 1}),
        ("From one client's put to a watcher's event, on one range", "coordination", "watch-latency", {}),
    ):
        systems = both_systems(rows, part, operation, **fields)
        lines.append((label, *(milliseconds(row[name]) for row in systems for name in ("p50_us", "p99_us"))))
    return table(("Operation", "p50", "p99", "etcd's p50", "etcd's p99"), lines)


def adds(rows):
    lines = []
    for label, prefix in (("Uniform accounts", ""), ("One hot account", "hot-")):
        cells = [label]
        for operation in (f"{prefix}transfer", f"{prefix}add-transfer"):
            row = matching(rows, "adds", peer="argosy", operation=operation)[0]  # A later one alternates with etcd.
            cells += [number(row["per_second"]), milliseconds(row["p99_us"])]
        lines.append((*cells, ratio(find(rows, "adds", ratio="adds/reads", operation=operation))))
    figures = table(("Transfers", "With reads, per second", "p99", "With adds, per second", "p99", "Ratio"), lines)
    share = ratio(find(rows, "adds", ratio="argosy/etcd"))
    return f"{figures}\nOn uniform accounts, adds reach {share} of the rate of etcd's transactions on one key.\n"


def speed_ups(rows, part):
    return matching(rows, part, ratio="9/3 nodes")


def growth(rows, part):
    """Return a sentence with the speed-up of each workload of a step, and its confidence interval."""
    factors = [
        f"{row['per_second']:.2f} ± {row['per_second_margin']:.2f} for {CURVE_NAMES[row['operation']]} "
        f"({len(row['runs']['per_second'])} rounds)"
        for row in speed_ups(rows, part)
    ]
    return f"From 3 to 9 nodes, the rate grows by a factor of {' and '.join(factors)}."


def curve_caption(rows):
    shape = matching(rows, "scaling", peer="argosy")[0]["shape"]
    text = (
        f"All nodes share one machine, and each has {shape['share']:.0%} of a core. Each node adds "
        f"{shape['ranges'] // shape['nodes']} ranges, which the cluster places. Clients choose their keys at random."
    )
    return textwrap.fill(text, 120) + "\n"


def curve_summary(rows):
    return textwrap.fill(f"{curve_caption(rows)}{growth(rows, 'scaling')}", 120) + "\n"


def curve(rows):
    measured = matching(rows, "scaling", peer="argosy")
    lines = []
    for row in measured:
        nodes, *half_load = half_load_line(row)
        lines.append((row["operation"].removeprefix("scaling-"), nodes, number(row["per_second"]), *half_load))
    figures = table(("Workload", "Nodes", "Per second", "At half load", *HALF_LOAD_HEADINGS[2:]), lines)
    retries, elections, failed = (sum(row[name] for row in measured) for name in ("retries", "elections", "failed"))
    text = (
        f"{growth(rows, 'scaling')} The nodes counted {retries:,} retries and {elections:,} elections, and "
        f"{failed:,} of the operations failed."
    )
    return "\n".join((curve_caption(rows), figures, textwrap.fill(text, 120) + "\n"))


def sql_scaling(rows):
    measured = matching(rows, "sql-scaling", peer="argosy")
    lines = [(str(row["shape"]["nodes"]), number(row["per_second"])) for row in measured]
    return "\n".join((table(("Nodes", "Per second"), lines), textwrap.fill(growth(rows, "sql-scaling"), 120) + "\n"))


def simulated(rows):
    lines = [
        (f"{row['shape']['nodes']:,}", number(row["per_second_per_node"]), f"{row['cores_of_placement_driver']:.2f}")
        for row in matching(rows, "simulated")
        if "cores_of_placement_driver" in row
    ]
    return table(("Simulated nodes", "Puts per second per node", "Cores that the placement driver uses"), lines)


def planes(rows):
    lines = [
        (row["shape"]["probe"].capitalize(), *(f"{row[name]:.1f} s" for name in PAUSES))
        for row in matching(rows, "planes", operation="planes-outage")
    ]
    return table(("Longest pause of", "Leader killed", "Second member killed, and restarted after 4 s"), lines)


def many_ranges(rows):
    steps = {
        "read": "Reading every range",
        "kill": "Reading every range after a node is killed",
        "restart": "Until the restarted node has its leaders",
        "join": "Until a fourth node has its replicas",
    }
    counts = [row["shape"]["ranges"] for row in matching(rows, "many-ranges", operation="many-ranges-read")]
    lines = []
    for step, label in steps.items():
        found = [find(rows, "many-ranges", operation=f"many-ranges-{step}", ranges=each) for each in counts]
        lines.append((label, *(number(row["seconds"], 2) for row in found)))
    return table(("Seconds, in one run", *(f"{each:,} ranges" for each in counts)), lines)


def resilience(rows):
    lines = []
    for label, part in (("a range's leader", "failover"), ("the owner of a shared directory", "takeover")):
        row = find(rows, part)
        seconds = spread(row["seconds_median"], row["seconds_min"], row["seconds_max"], " s")
        lines.append((f"Outage after {label} is killed, in {row['trials']} trials", seconds))
    for operation in ("put", "get"):
        shares = [find(rows, "overload", operation=f"overload {operation}", multiple=each) for each in (2, 10)]
        cell = " and ".join(f"{row['share_of_peak']:.0%}" for row in shares)
        lines.append((f"Goodput of {operation}s at 2 and 10 times the sustainable load", f"{cell} of the peak"))
    contended = find(rows, "contention", ratio="contended/alone")
    return table(("Figure", "Result"), [*lines, ("Rate of 64 clients on one counter, against one", ratio(contended))])


def bulk(rows):
    lines = [
        (
            label,
            number((row := find(rows, "bulk", operation=operation))["per_second"]),
            number(row["mib_per_second"], 2),
        )
        for label, operation in (
            ("`db.batch` of 400-byte rows with random keys", "load"),
            ("Copying such rows to a node that replaces a dead one", "repair"),
            ("Scan of 100-byte rows", "scan"),
        )
    ]
    return table((f"Work on {row['shape']['rows']:,} rows", "Rows per second", "MiB per second"), lines)


def large(rows):
    if not find(rows, "large", operation="incremental-backup")["finished"]:
        raise SystemExit("the incremental backup of the large store was cut off, so its time is unknown")
    lines = [(label, text.format_map(find(rows, "large", operation=case))) for case, label, text in LARGE_CASES]
    gib = find(rows, "large", operation="load")["shape"]["mib"] / 1024
    return table((f"Work on {gib:g} GiB", "Result"), lines)


def endurance(rows):
    fifths = [find(rows, "endurance", operation=f"endurance, fifth {each}") for each in range(1, 6)]
    labels = {
        "per_second": "Operations per second",
        "per_1000_loops": "Operations in the time of 1,000 fixed loops",
        "update_p99_ms": "p99 of an update, ms",
        "queue_p99_ms": "p99 of a queue's step, ms",
        "scan_p99_ms": "p99 of a scan, ms",
        "memory_mib": "Memory of all nodes without mapped files, MiB",
        "disk_mib": "Disk use of all nodes, MiB",
        "garbage_mib": "Garbage of one replica, MiB",
    }
    lines = [(label, *(number(row[name]) for row in fifths)) for name, label in labels.items() if name in fifths[0]]
    title = "Fifth of {minutes:g} minutes, with a retention period of {retention_seconds:g} s"
    return table((title.format_map(fifths[0]["shape"]), *"12345"), lines)


def cost(rows):
    sizes = (3, 9, 27)
    counts = {"frames": "Frames", "socket_writes": "Socket writes", "syncs": "Syncs", "steps": "Steps"}
    lines = []
    for label, operation in (("Put", "put"), ("Transfer between random ranges", "transfer")):
        by_size = [find(rows, "cost", operation=f"{operation}-{nodes}-nodes") for nodes in sizes]
        lines.append((label, *(", ".join(number(row[name], 2) for row in by_size) for name in counts)))
    return table(("For {}, {} and {} nodes".format(*sizes), *counts.values()), lines)


def plans(rows):
    lines = []
    for label, analyzed in (("Before ANALYZE", False), ("After ANALYZE", True)):
        queries = matching(rows, "plans", analyzed=analyzed)
        good = sum(row["verdict"] == "good" for row in queries)
        ratios = [row["keys"] / max(row["postgresql_rows"], 1) for row in queries]
        lines.append((label, f"{good} of {len(queries)}", number(median(ratios), 2), number(max(ratios), 2)))
    return table(("Argosy", "Good plans", "Keys read per row that PostgreSQL reads, median", "Highest"), lines)


TABLES = {
    each.__name__: each
    for each in (
        summary, headline, machine, latency, sql_scaling, simulated, planes, many_ranges, resilience, bulk, large,
        endurance, plans, curve, curve_summary, cost, adds,
    )
}  # fmt: skip


def filled(text, rows):
    """Return the text of a page with its figures written from these results."""
    return REGION.sub(lambda match: f"{match[1]}\n{TABLES[match[2]](rows)}\n{match[3]}", text)


def has_wrong_build(row):
    """Return whether a step ran on the other build, as it does when the compiled one is out of date."""
    return "about" in row and (row["about"]["versions"]["build"] == "interpreted") == ("compiled" in row["part"])


def collect(directory, published=()):
    """Return the rows of all steps, without timelines. A step that was not run keeps its `published` rows."""
    journal = Journal(directory)
    names = [step.name for step in measurements() if step.name not in STEPS_WITHOUT_ROWS]
    finished = [name for name in names if journal.has_passed(name)]
    rows = [{"part": name, **row} for name in finished for row in read_results(directory / name / RESULTS_FILE)]
    rows += [row for row in published if row["part"] in names and journal.result(row["part"]) is None]
    missing = [name for name in names if all(row["part"] != name for row in rows)]
    problems = [f"{row['part']}: {row['note']}" for row in rows if "note" in row]
    problems += [f"{name}: it was not run on this code, or has failed." for name in missing]
    problems += sorted({f"{row['part']}: it measured the wrong build." for row in rows if has_wrong_build(row)})
    if problems:
        raise SystemExit("\n".join(["The results are incomplete. Run `make release-figures ONLY=STEP`.", *problems]))
    for row in rows:
        row.pop("timeline", None)
    abouts = {row["part"]: row for row in rows if "about" in row}  # A step can run several benchmarks.
    kept = [*abouts.values(), *(row for row in rows if "about" not in row)]
    return sorted(kept, key=lambda row: names.index(row["part"]))


def record(rows):
    for page, text in [(page, filled(page.read_text(), rows)) for page in PAGES]:
        page.write_text(text)
    RESULTS.write_text("".join(json.dumps(row) + "\n" for row in rows))


def main(directory, is_partial=False):
    rows = collect(directory, read_results(RESULTS) if is_partial else ())
    record(rows)
    plot_throughput(matching(rows, "scaling")).savefig(ROOT / "docs/images/scaling.png")
    for name in COPIED_PLOTS:
        if (directory / name).exists():
            shutil.copyfile(directory / name / f"{name}.png", ROOT / f"docs/images/{name}.png")


if __name__ == "__main__":
    main(REPORTS / "figures", is_partial="--partial" in sys.argv)
