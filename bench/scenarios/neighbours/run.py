"""The quiet application's statements, alone and beside each kind of work."""

import os
import select
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import cycle
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.postgres import connect
from argosy.bench.harness.processes import child_pids, cpu_seconds
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, percentile
from argosy.bench.scenarios.neighbours import work
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster, is_serving
from argosy.node.base.child_process import without_start_variables

WAIT_CPU_MS_MAX = 250
PAUSE_SECONDS = 0.005  # between two statements of the quiet application
ROUND_SECONDS_MAX = 300.0
STATEMENTS = (
    "SELECT balance FROM account WHERE id = 7",
    "SELECT id, balance FROM account WHERE id > 50 ORDER BY id LIMIT 10",
    "UPDATE account SET balance = balance + 1 WHERE id = 7",
)


@dataclass(slots=True)
class _Sample:
    """The latencies and the errors of the quiet application, and the most CPU time of the gateway in one statement."""

    seconds: list[float] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    longest_cpu_seconds: float = 0.0

    def row(self, kind: str, rounds: int, alone: "_Sample") -> ResultRow:
        ordered = sorted(self.seconds)
        return {
            "beside": kind,
            "rounds": rounds,
            "statements": len(ordered),
            "failures": len(self.errors),
            "p50_us": round(percentile(ordered, 0.5) * 1e6),
            "p99_us": round(percentile(ordered, 0.99) * 1e6),
            "p99_ratio": round(percentile(ordered, 0.99) / percentile(sorted(alone.seconds), 0.99), 1),
            "longest_wait_cpu_ms": round(self.longest_cpu_seconds * 1e3),
        }


def run(kinds: Sequence[str], rows: int, seconds: float, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield a row for each kind of work. Raises BenchFailed at the end if a statement has failed or waited too long."""
    progress("neighbours: starting a node")
    kinds = list(dict.fromkeys(kinds or work.KINDS))
    problems = []
    with PostgresCluster(postgres_defaults=True) as cluster:
        cluster.start_serving(1)
        quiet, busy = _create_applications(cluster)
        children = child_pids(cluster.pids[0])
        gateway = next(each for each in children if "argosy.gateway" in Path(f"/proc/{each}/cmdline").read_text())
        progress("neighbours: alone")
        deadline = time.monotonic() + seconds
        alone = _measure(quiet, gateway, lambda: time.monotonic() >= deadline)
        for kind in ("nothing", *kinds):
            progress(f"neighbours: beside {kind}")
            sample, rounds = (alone, 0) if kind == "nothing" else _beside(kind, rows, seconds, quiet, busy, gateway)
            yield sample.row(kind, rounds, alone)
            if sample.errors:
                problems.append(f"beside {kind}, a statement or a login failed: {sample.errors[0]}")
            if round(sample.longest_cpu_seconds * 1e3) > WAIT_CPU_MS_MAX:
                problems.append(f"beside {kind}, a statement waited for over {WAIT_CPU_MS_MAX} ms of the gateway's CPU")
    if problems:
        raise BenchFailed("; ".join(problems))


def _create_applications(cluster: PostgresCluster) -> tuple[str, str]:
    """Create the users and their databases, turn on access control, and return the quiet URL and the busy one."""
    password = os.urandom(16).hex()
    with connect(cluster.urls[0]) as admin:
        admin.execute(f"CREATE USER boss SUPERUSER PASSWORD '{password}'")
        for user in ("quiet", "busy", *work.OLD_ACCOUNTS):
            admin.execute(f"CREATE USER {user} PASSWORD '{password}'")
        for database, owner in (("quiet", "quiet"), ("busy", "busy"), ("limited", "busy")):
            admin.execute(f"CREATE DATABASE {database} OWNER {owner}")
        admin.execute(f"ALTER DATABASE limited SET argosy.size_limit = '{work.SIZE_LIMIT}'")
    command = [sys.executable, "-m", "argosy.cli", "auth", "enable", "--gateway-only", "--connect", cluster.address()]
    enabled = subprocess.run(command, env=without_start_variables(), capture_output=True, text=True, check=False)
    if enabled.returncode:
        raise BenchFailed(f"cannot turn on access control: {enabled.stderr.strip()}")
    wait_for("the gateway to ask for passwords", lambda: not is_serving(cluster.urls[0]))
    quiet, busy = (
        make_conninfo(cluster.urls[0], user=each, dbname=each, password=password) for each in ("quiet", "busy")
    )
    with connect(quiet) as connection:
        connection.execute("CREATE TABLE account (id int PRIMARY KEY, balance int)")
        connection.execute("INSERT INTO account SELECT id, 0 FROM generate_series(1, 100) id")
        for statement in STATEMENTS * 10:  # Their first plans must not count against the time alone.
            connection.execute(statement)
    return quiet, busy


def _beside(kind: str, rows: int, seconds: float, quiet: str, busy: str, gateway: int) -> tuple[_Sample, int]:
    """Measure for as long as the busy application works, and also return the number of its rounds."""
    command = [sys.executable, "-m", work.__name__, kind, str(rows), str(seconds)]
    with ExitStack() as stack:
        pipe = subprocess.PIPE
        child = stack.enter_context(subprocess.Popen(command, bufsize=0, stdin=pipe, stdout=pipe, stderr=pipe))
        stack.callback(child.kill)
        assert child.stdin and child.stdout and child.stderr, "the child has pipes"
        output = child.stdout
        child.stdin.write(f"{busy}\n".encode())
        output.readline()
        deadline = time.monotonic() + seconds + ROUND_SECONDS_MAX

        def has_ended() -> bool:
            if time.monotonic() > deadline:
                raise BenchFailed(f"a round of the work {kind} has not ended after {ROUND_SECONDS_MAX:.0f} s")
            return bool(select.select((output,), (), (), 0)[0])

        sample = _measure(quiet, gateway, has_ended)
        if not (rounds := output.readline()):
            raise BenchFailed(f"the work {kind} has failed: {child.stderr.read().decode()[-500:]}")
        return sample, int(rounds)


def _measure(url: str, gateway: int, has_ended: Callable[[], bool]) -> _Sample:
    """Run the quiet application. It logs in again at the end, when the failed logins of others have added up."""
    sample = _Sample()
    with connect(url) as connection:
        for statement in cycle(STATEMENTS):
            cpu_before = cpu_seconds(gateway)
            started = time.perf_counter()
            try:
                connection.execute(statement)
            except psycopg.Error as error:
                sample.errors.append(str(error))
            sample.seconds.append(time.perf_counter() - started)
            sample.longest_cpu_seconds = max(sample.longest_cpu_seconds, cpu_seconds(gateway) - cpu_before)
            if has_ended():
                break
            time.sleep(PAUSE_SECONDS)
    if not is_serving(url):
        sample.errors.append("the correct password was refused")
    return sample
