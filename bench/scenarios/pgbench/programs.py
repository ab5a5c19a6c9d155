"""pgbench and psql as clients of a server on loopback, and what their output says."""

import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NamedTuple

from argosy.bench.harness.postgres import USER, clean_environment, find_program
from argosy.bench.results.errors import BenchFailed

PROGRAMS = ("pgbench", "psql")
CONNECT_SECONDS_MAX = 30
ERROR_LINES = 3
# Drop, create the tables, add their keys, generate the rows, vacuum. Keys that came last would make Argosy write every
# row twice, because it stores rows in key order.
LOAD_STEPS = "dtpgv"
TOTALS_QUERY = """
SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
    (SELECT sum(bbalance) FROM pgbench_branches), coalesce(sum(delta), 0), count(*) FROM pgbench_history
"""


@dataclass(frozen=True, slots=True)
class Report:
    """The summary that pgbench prints. `retried` counts transactions, and `retries` their additional attempts."""

    transactions: int
    per_second: float
    failed: int
    retried: int
    retries: int


class Totals(NamedTuple):
    """The four sums to which every TPC-B-like transaction adds the same amount, and the number of transactions."""

    accounts: int
    tellers: int
    branches: int
    history: int
    transactions: int

    @property
    def agree(self) -> bool:
        """Whether the sums are equal."""
        return self.accounts == self.tellers == self.branches == self.history


def can_retry() -> bool:
    """Return whether pgbench is installed, runs, and has --max-tries."""
    path = find_program("pgbench")
    return bool(path and b"--max-tries" in subprocess.run([path, "--help"], capture_output=True, check=False).stdout)


def parse_report(output: str) -> Report:
    """Return the summary of a run with --max-tries. Raises BenchFailed if there is none."""

    def number(label: str) -> str:
        match = re.search(rf"^{label} ([\d.]+)", output, re.MULTILINE)
        if match is None:
            raise BenchFailed(f"pgbench did not report {label!r}: {_last_lines(output)}")
        return match[1]

    return Report(
        int(number("number of transactions actually processed:")),
        float(number("tps =")),
        int(number("number of failed transactions:")),
        int(number("number of transactions retried:")),
        int(number("total number of retries:")),
    )


def _last_lines(output: str) -> str:
    return " ".join(output.splitlines()[-ERROR_LINES:])


class Clients:
    """The programs, set up for one server. Only their environment depends on the server, never their arguments."""

    def __init__(self, port: int, password: str = "", database: str = "postgres") -> None:
        self._environment = clean_environment() | {
            "PGHOST": "127.0.0.1",
            "PGPORT": str(port),
            "PGUSER": USER,
            "PGDATABASE": database,
            "PGPASSWORD": password,
            "PGCONNECT_TIMEOUT": str(CONNECT_SECONDS_MAX),
        }

    @contextmanager
    def start(self, program: str, *arguments: str) -> Iterator["subprocess.Popen[str]"]:
        """Yield a running program whose `stdout` has all its output. It is killed at the end of the block."""
        with subprocess.Popen(
            [find_program(program) or program, *arguments],
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    def run(self, program: str, *arguments: str, on_line: Callable[[str], None] = lambda line: None) -> str:
        """Run a program and return its output. Raises BenchFailed if it fails."""
        output = ""
        with self.start(program, *arguments) as process:
            for line in process.stdout or ():
                output += line
                on_line(line.strip())
            if process.wait():
                raise BenchFailed(f"{program} failed: {_last_lines(output)}")
        return output

    def query(self, text: str) -> list[str]:
        """Return the values of a query's only row."""
        return self.run("psql", "--no-psqlrc", "--no-align", "--tuples-only", "--command", text).strip().split("|")

    def can_connect(self) -> bool:
        """Return whether the server answers a query."""
        try:
            return self.query("SELECT 1") == ["1"]
        except BenchFailed:
            return False

    def load(self, scale: int, on_line: Callable[[str], None] = lambda line: None) -> None:
        """Create and fill pgbench's tables."""
        self.run("pgbench", "--initialize", f"--init-steps={LOAD_STEPS}", f"--scale={scale}", on_line=on_line)

    def totals(self) -> Totals:
        """Return the totals of one snapshot."""
        return Totals(*map(int, self.query(TOTALS_QUERY)))
