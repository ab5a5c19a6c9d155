"""Runs the cases in alternating rounds, and ranks them by the ratio of Argosy's CPU time to the peer's."""

import gc
import os
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import count, groupby
from pathlib import Path
from statistics import geometric_mean, median

import click

from argosy.bench.command.options import (
    json_option,
    runs_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.command.section import (
    ID_COLUMNS,
    RUNS,
    RowBatches,
    Section,
)
from argosy.bench.results.console import ProgressFn, print_notice
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row
from argosy.bench.results.tables import plain_table
from argosy.bench.scenarios.embedded import rate_row
from argosy.bench.scenarios.features import keys, objects, programs, remote, sql
from argosy.bench.scenarios.features.cases import SIZE_MAX, Case, Interface, Server, Trial

INTERFACES = (*keys.INTERFACES, *objects.INTERFACES, *sql.INTERFACES, *programs.INTERFACES, *remote.INTERFACES)
LARGE_FACTOR = 10
CPU = "cpu_us_per_request_all"
_round_numbers = count(1)


def select(only: Sequence[str], size: int | None = None) -> list[Interface]:
    """Return the interfaces with the cases whose full names contain any of the texts. No text selects all.

    `size` replaces the size of each large input.
    """
    selected = []
    for interface in INTERFACES:
        named = [replace(case, name=f"{interface.name}-{case.name}") for case in interface.cases]
        named = [replace(case, size=size // LARGE_FACTOR) for case in named] if size else named
        if cases := [case for case in named if not only or any(text in case.name for text in only)]:
            selected.append(replace(interface, cases=cases))
    return selected


def run(interfaces: Sequence[Interface], runs: int, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield the rows of each case, the worst ratio first, and then the geometric mean. Raises BenchFailed.

    After an error or an interrupt, it first yields the rows of the finished cases.
    """
    available = []
    for interface in interfaces:
        if reason := interface.missing():
            print_notice(f"skipped the {interface.name} cases: {reason}")
        else:
            available.append(interface)
    total = sum(len(each.cases) for each in available)
    if not total:
        raise BenchFailed("all cases were skipped")
    measured: list[list[ResultRow]] = []
    try:
        for interface in available:
            progress(f"features: preparing the {interface.name} cases")
            with interface.start() as servers:
                for case in interface.cases:
                    progress(f"features: case {len(measured) + 1} of {total}: {case.name}")
                    measured.append(_measure(case, interface.peer, servers, runs))
    finally:
        for rows in sorted(measured, key=lambda rows: -rows[-1][CPU]):
            yield from rows
        if measured:
            mean = round(geometric_mean(rows[-1][CPU] for rows in measured), 2)
            yield {"ratio": "argosy/peers", "operation": "geometric-mean", "shape": {"cases": len(measured)}, CPU: mean}


def _measure(case: Case, peer: str, servers: tuple[Server, Server], runs: int) -> list[ResultRow]:
    """Return Argosy's row, the peer's row and their ratios, for the small size and then for the large one."""
    rows = []
    for size in (case.size, case.size * LARGE_FACTOR):
        by_system = zip(*(run_round(case, size, servers) for _ in range(runs)), strict=True)
        for name, trials in zip(("argosy", peer), by_system, strict=True):
            row = rate_row(name, case.name, {"size": size}, [each.per_second for each in trials])
            row["runs"][CPU] = [round(each.cpu_us, 4) for each in trials]
            rows.append(row | {CPU: median(row["runs"][CPU])})
        rows.append(ratio_row(*rows[-2:]))
    return rows


def run_round(case: Case, size: int, servers: tuple[Server, Server]) -> list[Trial]:
    """Run a case with Argosy and then with the peer. Raises BenchFailed unless both give the same result."""
    number, trials, results = next(_round_numbers), [], []
    for is_argosy, server in zip((True, False), servers, strict=True):
        gc.collect()
        gc.freeze()  # No trial then pays for scanning the objects that others have left.
        with tempfile.TemporaryDirectory(prefix="argosy-", dir=os.environ.get("ARGOSY_BENCH_DIR")) as directory:
            trials.append(Trial(is_argosy, size, number, Path(directory), server))
            results.append(case.run(trials[-1]))
    if not results[0] or results[0] != results[1]:
        raise BenchFailed(f"{case.name}: Argosy gave {results[0]!r:.200}, and its peer gave {results[1]!r:.200}")
    return trials


def feature_tables(rows: Sequence[ResultRow], width: int) -> Iterator[object]:
    """Yield a table with a line for each case, and the geometric mean."""
    lines, (*case_rows, mean) = [], rows
    for name, group in groupby(case_rows, key=lambda row: row["operation"]):
        _, _, small, ours, theirs, ratio = group
        times = (f"{each[CPU]:,.{2 if each[CPU] < 100 else 0}f}" for each in (ours, theirs))
        lines.append((name, theirs["peer"], *times, f"{ratio[CPU]:.1f}", f"{small[CPU]:.1f}"))
    yield plain_table(("case", "peer", "Argosy µs", "peer µs", "ratio", "small"), lines)
    yield f"Over {mean['shape']['cases']} cases, the geometric mean of the ratios is {mean[CPU]:.1f}."


@click.command("features", short_help="Compare each feature with its peer, the worst first.")
@click.option("--only", multiple=True, metavar="TEXT", help="Run only cases whose names contain this. May be repeated.")
@click.option(
    "--size",
    type=click.IntRange(100, SIZE_MAX),
    help="Give each case's large input this many rows or operations.  [default: 20 to 10,000, by case]",
)
@runs_option
@json_option
def features_command(only: tuple[str, ...], size: int | None, runs: int, as_json: bool) -> None:
    """Compare the CPU time of each feature with that of its natural peer, on a small and a large input.

    The peers are SQLite, diskcache, PostgreSQL and etcd. A case is skipped if its peer is not installed. All cases
    together take about six minutes on two cores.

    A case's name starts with its interface: keys, asyncio, trio, shared, objects, dbapi, orm, postgres, program, shell,
    client or etcd.

    The table gives the CPU time for each row, operation or program of the large input, and Argosy's ratio to the peer.
    `small` is that ratio on the small input. A higher value points to a fixed cost, and a lower one to a cost that
    grows too fast. The small input is a tenth of the large one.

    \b
    Examples:
      argosy bench features --only dbapi-
      argosy bench features --only postgres-copy --only create-index --size 300000
    """
    for text in only:
        if not select([text]):
            raise click.UsageError(f"no case has {text!r} in its name; try an interface, such as keys or dbapi")
    run_and_print(as_json, lambda progress: run(select(only, size), runs, progress), feature_tables)


def _run_section(only: Sequence[str], seed: int, progress: ProgressFn) -> RowBatches:
    for interface in select(only):
        if not interface.missing():
            yield list(run([interface], RUNS, progress))[:-1]  # The last row is the mean of this interface alone.


SECTION = Section(
    "features",
    "Single features, compared with their peers",
    (
        "Argosy and a peer take turns at the same work on new data, first on a small input and then on one that is ten "
        "times as large. Both sync every commit, and must give the same result. A short run measures embedded SQL "
        "beside SQLite. The option --full adds every other interface whose peer is installed.",
    ),
    ID_COLUMNS | {"size": "rows or operations", "per_second": "per second, median", CPU: "CPU µs for each"},
    60.0,
    partial(_run_section, ("dbapi-",)),
    in_summary=False,
    full_run=partial(_run_section, ()),
    unmet_requirement=sql.missing_sql,
)
