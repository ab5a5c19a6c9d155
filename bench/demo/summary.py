"""The final screen of the demo. It fits in 24 lines of 100 columns, including the shell prompt that follows it."""

from dataclasses import dataclass

from argosy.bench.demo.accounts import CLIENTS, OPENING_BALANCE, TransferStats

NEXT_STEPS = (
    ("argosy sql --data ./data", "Open a SQL shell on an embedded database."),
    ("argosy dev", "Run a cluster of three nodes in one terminal."),
    ("docs/guide/tutorial.md", "Use the Python API and start your own cluster."),
)


@dataclass(frozen=True, slots=True)
class DemoResult:
    """The outcome of a demo that ran to its end. `problems` describes any lost or wrong data."""

    airports: int
    accounts: int
    ranges: int
    killed_node: int
    load_seconds: float
    transfers_per_second: float
    pause_seconds: float
    recovery_seconds: float
    transfers: TransferStats
    problems: list[str]


def summary_sections(result: DemoResult) -> list[tuple[str, list[str]]]:
    """Return the summary as (heading, lines) pairs."""
    steps = [
        f"1. Three nodes formed a cluster and loaded {result.airports:,} airports in {result.load_seconds:.1f} s.",
        f"2. The data was split automatically into {result.ranges} ranges with three replicas each.",
        f"3. Throughout the demo, {CLIENTS} clients transferred money between {result.accounts} accounts.",
        f"4. Node {result.killed_node} was killed with SIGKILL. A new node joined and took over its replicas.",
    ]
    stats = result.transfers
    failed = stats.aborted + stats.unavailable
    figures = (
        ("Transfers before the kill", f"{result.transfers_per_second:,.0f} per second"),
        ("Longest pause after the kill", f"{result.pause_seconds:.1f} s without a commit"),
        ("Back to three replicas", f"{result.recovery_seconds:.1f} s after the kill"),
        ("All transfers", f"{stats.committed:,} committed, {failed:,} failed, {stats.unknown:,} with unknown outcome"),
    )
    return [
        ("What happened", steps),
        ("Measured on this machine", _align(figures)),
        _verdict(result),
        ("What to try next (after `make demo`, the argosy command is in .venv/bin)", _align(NEXT_STEPS)),
    ]


def _verdict(result: DemoResult) -> tuple[str, list[str]]:
    if result.problems:
        return "FAILED: data was lost or changed", result.problems
    return "Nothing was lost", [
        f"All {result.airports:,} airports were read back unchanged.",
        f"The {result.accounts} accounts still hold {result.accounts * OPENING_BALANCE:,} in total.",
    ]


def _align(rows: tuple[tuple[str, str], ...]) -> list[str]:
    return [f"{label:<30}{text}" for label, text in rows]
