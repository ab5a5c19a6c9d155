"""The sections of the full suite on skew, contention and bulk work."""

from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios import contention
from argosy.bench.scenarios.bulk import run as bulk
from argosy.bench.scenarios.bulk import scan
from argosy.bench.scenarios.scaling import skew
from argosy.bench.suite.section import ID_COLUMNS, LATENCY_COLUMNS, RUNS, RowBatches, Section

ROWS = 1_000_000


def _run_skew(seed: int, progress: ProgressFn) -> RowBatches:
    yield skew.run(skew.SkewParams(seed=seed), progress)


def _run_contention(seed: int, progress: ProgressFn) -> RowBatches:
    yield contention.run(contention.ContentionParams(), progress)


def _run_bulk(seed: int, progress: ProgressFn) -> RowBatches:
    yield bulk.run("load", bulk.BulkParams(ROWS, 400, "random"), RUNS, None, progress)
    yield bulk.run("repair", bulk.BulkParams(ROWS, 400), RUNS, None, progress)
    yield scan.run(scan.ScanParams(ROWS, 100, 16, False), RUNS, None, progress)


SECTIONS = (
    Section(
        "skew",
        "A load that starts on one range",
        (
            "Six nodes with equal CPU shares get puts on random keys. In one cluster, the keys are divided among the "
            "nodes by hand. The other starts with a single range, and has 60 seconds to balance itself.",
        ),
        {
            "per_second_at_start": "per second, at the start",
            "per_second": "after balancing",
            "per_second_by_hand": "divided by hand",
            "balanced_to_by_hand": "ratio",
        },
        120.0,
        _run_skew,
        full_only=True,
    ),
    Section(
        "contention",
        "One contended counter",
        ("64 clients increment the same key through db.run, in runs that alternate with those of a single client.",),
        ID_COLUMNS
        | {"clients": "clients", "per_second": "per second, median"}
        | LATENCY_COLUMNS
        | {"p99_over_mean": "p99 / mean", "attempts_per_commit": "attempts per commit"},
        40.0,
        _run_contention,
        full_only=True,
    ),
    Section(
        "bulk",
        "Bulk load, repair and scan",
        (
            f"Three nodes hold {ROWS:,} rows. load is one db.batch of 400-byte rows with random keys. repair copies "
            "such rows to a node that replaces a dead one. scan reads 100-byte rows from 16 ranges.",
        ),
        {
            "operation": "operation",
            "per_second": "rows per second",
            "mib_per_second": "MiB per second",
            "cpu_us_per_request_all": "CPU µs per row, all processes",
        },
        360.0,
        _run_bulk,
        full_only=True,
    ),
)
