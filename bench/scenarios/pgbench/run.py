"""The same pgbench commands against Argosy and PostgreSQL, in alternating runs."""

import re
import tempfile
from collections.abc import Generator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import click

from argosy.bench.command.options import (
    NODES_MAX,
    json_option,
)
from argosy.bench.command.output import rows_of, run_and_print
from argosy.bench.command.section import (
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    RUN_SECONDS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
)
from argosy.bench.harness.postgres import BENCH_SETTINGS, PostgresServer, replicated_postgres, require_postgres
from argosy.bench.harness.processes import cpu_seconds
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
from argosy.bench.scenarios.pgbench.placement import settle
from argosy.bench.scenarios.pgbench.programs import PROGRAMS, Clients, Report, can_retry, parse_report
from argosy.cli.support.options import WholeTimeSpan
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.node.base.errors import NodeError

SCRIPTS = ("select-only", "tpcb-like")
TRIES_MAX = 100
WARMUP_SECONDS = 1
TARGET_RATIO = 0.25


@dataclass(frozen=True, slots=True)
class PgbenchParams:
    """Parameters of the pgbench benchmark. pgbench takes only whole seconds."""

    scale: int = 10
    clients: int = 8
    seconds: int = 5
    runs: int = 3
    seed: int = 1
    read_committed: bool = False
    nodes: int = 1

    @property
    def isolation(self) -> str:
        """The isolation level, as PostgreSQL spells it."""
        return "read committed" if self.read_committed else "serializable"


@dataclass(slots=True)
class _Server:
    """One of the two systems. `commits` counts its acknowledged TPC-B-like transactions."""

    name: str
    pids: Sequence[int]
    clients: Clients
    commits: int = 0

    def cpu_seconds(self) -> float:
        try:
            return sum(map(cpu_seconds, self.pids))
        except FileNotFoundError:
            raise BenchFailed(f"{self.name} has exited") from None

    def load(self, scale: int, progress: ProgressFn) -> None:
        def on_line(line: str) -> None:
            if match := re.match(r"\d+ of \d+", line):
                progress(f"pgbench: loading {self.name}, {match[0]} accounts")

        progress(f"pgbench: loading {self.name}")
        self.clients.load(scale, on_line)

    def measure(self, script: str, clients: int, seconds: int, seed: int) -> tuple[RunResult, Report]:
        options = [f"--builtin={script}", "--protocol=prepared", f"--client={clients}", f"--time={seconds}"]
        options += [f"--max-tries={TRIES_MAX}", f"--random-seed={seed}", "--no-vacuum", "--log"]
        with tempfile.TemporaryDirectory(prefix="argosy-pgbench-") as directory:
            cpu_before = self.cpu_seconds()
            report = parse_report(self.clients.run("pgbench", *options, f"--log-prefix={directory}/log"))
            cpu = self.cpu_seconds() - cpu_before
            # The third field is a transaction's microseconds, including its retries, or else the word "failed".
            times = [line.split()[2] for path in Path(directory).iterdir() for line in path.read_text().splitlines()]
        count = report.transactions
        if not count:
            raise BenchFailed(f"{self.name} completed no {script} transaction")
        self.commits += count if script == "tpcb-like" else 0
        latencies = sorted(int(each) for each in times if each.isdecimal())
        return RunResult(count, count / report.per_second, latencies, [1e6 * cpu / count]), report

    def verify(self) -> None:
        totals = self.clients.totals()
        if not totals.agree or totals.transactions != self.commits:
            raise BenchFailed(f"{self.name} has the wrong totals after {self.commits} transactions: {totals}")


def _summarize(name: str, script: str, params: PgbenchParams, measured: list[tuple[RunResult, Report]]) -> ResultRow:
    reports = [report for _, report in measured]
    transactions = sum(each.transactions + each.failed for each in reports)
    return summary_row(
        name,
        script,
        {"scale": params.scale, "clients": params.clients}
        | ({"read_committed": True} if params.read_committed else {})
        | ({"nodes": params.nodes} if params.nodes > 1 else {}),
        [result for result, _ in measured],
        isolation=params.isolation,
        retried_share=round(sum(each.retried for each in reports) / transactions, 3),
        retries_per_transaction=round(sum(each.retries for each in reports) / transactions, 3),
        failed=sum(each.failed for each in reports),
    )


def _compare(servers: list[_Server], script: str, params: PgbenchParams, progress: ProgressFn) -> list[ResultRow]:
    measured: dict[str, list[tuple[RunResult, Report]]] = {each.name: [] for each in servers}
    for server in servers:
        progress(f"pgbench: {script} on {server.name}, warming up")
        server.measure(script, params.clients, WARMUP_SECONDS, params.seed)
    for number in range(1, params.runs + 1):
        for server in servers:
            progress(f"pgbench: {script} on {server.name}, run {number} of {params.runs}")
            measured[server.name].append(server.measure(script, params.clients, params.seconds, params.seed + number))
    for server in servers:
        if server.commits:
            progress(f"pgbench: adding up the balances of {server.name}")
            server.verify()
    ours, theirs = (_summarize(name, script, params, runs) for name, runs in measured.items())
    return [ours, theirs, ratio_row(ours, theirs) | {"isolation": params.isolation, "target": TARGET_RATIO}]


def unmet_requirement() -> str:
    """Return what must be installed before the benchmark can run, or "" if nothing is missing."""
    try:
        require_postgres(*PROGRAMS)
        PROTOCOLS["pg"].require_installed()
    except (BenchFailed, NodeError) as error:
        return str(error)
    return "" if can_retry() else "this pgbench cannot retry transactions; install that of PostgreSQL 15 or later"


def run(params: PgbenchParams, progress: ProgressFn, scripts: tuple[str, ...] = SCRIPTS) -> Generator[list[ResultRow]]:
    """Yield the rows of Argosy, of PostgreSQL and of their ratio, for each script."""
    if reason := unmet_requirement():
        raise BenchFailed(reason)
    progress("pgbench: starting both servers")
    isolation = {"default_transaction_isolation": params.isolation}
    with PostgresCluster(params.read_committed) as cluster, ExitStack() as stack:
        if params.nodes > 1:
            copies = list(stack.enter_context(replicated_postgres(isolation)))
        else:
            copies = [stack.enter_context(PostgresServer(BENCH_SETTINGS | isolation))]
        primary = copies[0]
        postgres_pids = [each.process.pid for each in copies]
        cluster.start(params.nodes)
        servers = [
            _Server("argosy", cluster.pids, cluster.clients(1)),
            _Server(f"postgresql-{primary.version()}", postgres_pids, Clients(primary.port, primary.password)),
        ]
        for server in servers:
            server.load(params.scale, progress)
            if (level := server.clients.query("SHOW transaction_isolation")[0]) != params.isolation:
                raise BenchFailed(f"{server.name} runs at {level} instead of {params.isolation}")
        progress("pgbench: waiting until the ranges are at rest")
        settle(cluster, params.scale)
        for script in scripts:
            yield _compare(servers, script, params, progress)


@click.command("pgbench", short_help="Compare Argosy with PostgreSQL under pgbench.")
@click.option("--nodes", default=1, type=click.IntRange(1, NODES_MAX), help="Start this many nodes.")
@click.option("--scale", default=10, type=click.IntRange(1, 200), help="Load this many branches of 100,000 accounts.")
@click.option("--clients", default=8, type=click.IntRange(1, 90), help="Run this many clients.")
@click.option("--seconds", default=5, type=WholeTimeSpan(1, 3600), help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each system this many times.")
@click.option("--seed", default=1, type=click.IntRange(0, 1 << 32), help="Seed the random choices of the clients.")
@click.option("--read-committed", is_flag=True, help="Run both at READ COMMITTED, and Argosy with --postgres-defaults.")
@json_option
def pgbench_command(as_json: bool, read_committed: bool, **shape: int) -> None:
    """Run pgbench's select-only and TPC-B-like scripts against Argosy and PostgreSQL, alternately.

    Both are started for the benchmark, are serializable by default, and sync every commit. pgbench uses prepared
    statements and retries conflicts. The balances are verified. This needs the programs of PostgreSQL 15 or later.

    The runs begin when the ranges are at rest. With several nodes, each table has a range, and so have the accounts
    of each branch. All clients then use the first node's gateway, and PostgreSQL gets a synchronous standby.
    """
    params = PgbenchParams(read_committed=read_committed, **shape)
    run_and_print(as_json, lambda progress: rows_of(run(params, progress)))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    for read_committed in (True, False):
        params = PgbenchParams(seconds=round(RUN_SECONDS), runs=RUNS, seed=seed, read_committed=read_committed)
        yield from run(params, progress, SCRIPTS if read_committed else ("tpcb-like",))


SECTION = Section(
    "pgbench",
    "pgbench, compared with PostgreSQL",
    (
        "The same pgbench command runs against one Argosy node and one PostgreSQL server, in alternating runs, "
        "with 8 clients, prepared statements and a million accounts. Both systems sync every commit, and run "
        "first at READ COMMITTED and then at SERIALIZABLE, where PostgreSQL spends most of its time on retries. "
        "PostgreSQL has its default settings otherwise.",
        "select-only reads one account. tpcb-like updates an account, a teller and one of ten branches, and "
        f"adds a row to the history. pgbench tries a transaction up to {TRIES_MAX} times after conflicts, "
        "and counts it as failed if it then gives up, or if the run ends first. The balances are verified at the "
        "end.",
    ),
    ID_COLUMNS
    | {"isolation": "isolation"}
    | THROUGHPUT_COLUMNS
    | {"target": "target"}
    | LATENCY_COLUMNS
    | CPU_COLUMNS
    | {"retried_share": "share retried", "retries_per_transaction": "retries per transaction", "failed": "failed"},
    100.0,
    _run_section,
    unmet_requirement=unmet_requirement,
)
