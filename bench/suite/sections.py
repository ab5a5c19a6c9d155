"""The parts of the suite, in their order: what each measures, how it is explained to a reader, how it is shown.

Owns the table; a new part is one more entry, with its lines of explanation, columns and picture. Does not own what is
measured (bench/scenarios/kv.py and so on) nor the drawing (bench/suite/plots.py). Read next: bench/suite/html.py.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING

from argosy.bench.harness import etcd
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios import bank, embedded, events, failover, idle, kv, scale, sql, ycsb

if TYPE_CHECKING:
    from matplotlib.figure import Figure

RowBatches = Generator[Sequence[ResultRow], None, None]  # each time what was measured together, and says little apart
RUN_SECONDS = 2.0  # of a run
RUNS = 3
KV_LOADS = (("put", 64, 1), ("put", 8, 32), ("get", 64, 1))  # operation, connections, in flight on each
IDLE_RANGES = 300


@dataclass(frozen=True, slots=True)
class Goal:
    """What a ratio row is to reach: a figure of it, and the least that is good."""

    operation: str
    metric: str
    minimum: float
    text: str


@dataclass(frozen=True, slots=True)
class Section:
    """One section of the report. `seconds`: about what it takes, and it is not begun with less time left.

    `columns` maps fields of rows to headings. `plot` names a function of bench/suite/plots.py.
    """

    name: str
    title: str
    text: tuple[str, ...]
    columns: dict[str, str]
    estimated_seconds: float
    run: Callable[[int, ProgressFn], RowBatches]
    plot: str = ""
    goals: tuple[Goal, ...] = ()
    baselines: tuple[str, ...] = ()

    def missing_baselines(self) -> str:
        """Peers that are not installed."""
        return ", ".join(each for each in self.baselines if each == "etcd" and etcd.missing_tools())

    def draw(self, rows: Sequence[ResultRow]) -> "Figure | None":
        """The picture, if there is one and there are rows for it."""
        from argosy.bench.suite import plots

        return plots.PLOTS[self.plot](rows) if self.plot and rows else None


def _available_baseline() -> str | None:
    return None if etcd.missing_tools() else "etcd"


def _single_row_batches(rows: Generator[ResultRow, None, None]) -> RowBatches:
    """Each was measured after those before it."""
    with closing(rows):
        for row in rows:
            yield [row]


def _run_kv(seed: int, progress: ProgressFn) -> RowBatches:
    for operation, connections, inflight in KV_LOADS:
        params = kv.KvParams(3, connections, inflight, 1, operation, RUN_SECONDS, RUNS, seed)
        yield kv.run(params, _available_baseline(), progress)


def _run_bank(seed: int, progress: ProgressFn) -> RowBatches:
    yield bank.run(bank.BankParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed), _available_baseline(), progress)


def _run_ycsb(seed: int, progress: ProgressFn) -> RowBatches:
    yield from _single_row_batches(
        ycsb.run(ycsb.YcsbParams(tuple("ABCDEF"), seconds=RUN_SECONDS, runs=RUNS, seed=seed), progress)
    )


def _run_scale(seed: int, progress: ProgressFn) -> RowBatches:
    yield from _single_row_batches(scale.run(scale.ScaleParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed), progress))


def _run_events(seed: int, progress: ProgressFn) -> RowBatches:
    yield events.run(events.EventsParams(seed=seed), progress)


def _run_embedded(seed: int, progress: ProgressFn) -> RowBatches:
    yield embedded.run(0.5, RUNS, seed, progress)


def _run_sql(seed: int, progress: ProgressFn) -> RowBatches:
    yield from sql.run(0.5, RUNS, seed, progress)


def _run_failover(seed: int, progress: ProgressFn) -> RowBatches:
    yield failover.run(RUNS, progress)


def _run_idle(seed: int, progress: ProgressFn) -> RowBatches:
    yield idle.run(IDLE_RANGES, 5.0, progress)


THROUGHPUT_COLUMNS = {"per_second": "a second, median", "per_second_min": "least run", "per_second_max": "best run"}
LATENCY_COLUMNS = {"p50_us": "p50 µs", "p99_us": "p99 µs"}
CPU_COLUMNS = {"cpu_us_per_request_all": "CPU µs a request, all servers"}
CLIENT_COLUMNS = {"generator_cpu_share": "cores of the client", "cores_of_others": "cores of other programs"}
LOAD_COLUMNS = {"connections": "connections", "inflight": "in flight on each"}
ID_COLUMNS = {"peer": "who", "ratio": "ratio", "operation": "operation"}

SECTIONS: tuple[Section, ...] = (
    Section(
        "kv",
        "Single reads and writes, beside etcd",
        (
            "Three nodes hold one range, three times replicated. Each put writes 100 bytes to one key and is answered "
            "when a majority has it on disk; each get is linearizable, and its value is checked. etcd runs three "
            "members beside them, measured in turns, run by run; the one that is not asked is idle. Its load generator "
            "(h2load) asks for one and the same key, which costs etcd little; ours are spread over 10,000 keys.",
            "64 × 1 is 64 connections with one request in flight on each; 8 × 32 is 8 connections with 32 on each.",
        ),
        ID_COLUMNS | LOAD_COLUMNS | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | CLIENT_COLUMNS,
        60.0,
        _run_kv,
        "beside",
        baselines=("etcd",),
    ),
    Section(
        "bank",
        "Transactions over two ranges, beside etcd's on one key",
        (
            "64 clients move money between accounts. Each transfer reads two keys in two ranges that are led from "
            "different nodes, and writes both, strictly serializable. At the end the sum of all accounts is verified, "
            "as it is and as it was at moments of the run. etcd's transaction is a smaller one: it compares the value "
            "of one key and puts the same key. Both are asked in turns, run by run, by 64 clients.",
            "Our client is a Python program with one connection; its share of a core is told beside the nodes' CPU.",
        ),
        ID_COLUMNS
        | {"clients": "clients", "connections": "connections"}
        | THROUGHPUT_COLUMNS
        | LATENCY_COLUMNS
        | CPU_COLUMNS
        | CLIENT_COLUMNS,
        30.0,
        _run_bank,
        "beside",
        goals=(Goal("transfer", "per_second", 0.5, "transfers over two ranges, of etcd's compare-and-put on one key"),),
        baselines=("etcd",),
    ),
    Section(
        "ycsb",
        "YCSB's mixes A to F",
        (
            "The mixes of the Yahoo! Cloud Serving Benchmark on three nodes with four ranges: 10,000 records of 1,000 "
            "bytes, 8 connections with 8 operations in flight on each, from one Python program. A: half reads, half "
            "updates. B: 5 % updates. C: reads only. D: reads of new records, 5 % inserts. E: scans of up to 100 "
            "records, 5 % inserts. F: half reads, half read-modify-writes, each a transaction. Records are chosen by "
            "Zipf's law with YCSB's exponent of 0.99, in D counted from the newest.",
            "Every value read must have been written for its key, scans must be in order and miss nothing, and at the "
            "end all records are read back. An operation of E returns 50 records on average.",
        ),
        ID_COLUMNS | {"mix": "mix"} | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | CLIENT_COLUMNS,
        60.0,
        _run_ycsb,
        "ycsb",
    ),
    Section(
        "scale",
        "The size of the cluster",
        (
            "1, 3, 5, 7 and 9 nodes, each a process, with two ranges for each node. Every range has three replicas "
            "(one, where there is one node), and the leaders are spread over all nodes. Puts of 100 bytes, each to "
            "one range; 16 connections with 16 requests in flight for each node, so that there is always as much to do "
            "for a node.",
            "All nodes and the load generator share the cores of this one machine, so throughput cannot grow with the "
            "nodes here: nine nodes get as many cores as one. What can be seen is whether a request costs more where "
            "there are more nodes. So the axis that counts is requests for each CPU second of all nodes together; with "
            "a core or machine for each node, throughput would follow it. One node writes each put to one disk "
            "instead of three, and so stands apart.",
        ),
        {
            "ratio": "ratio",
            "nodes": "nodes",
            "per_cpu_second": "requests for each CPU second of the nodes",
            "per_second": "a second, median",
            **LATENCY_COLUMNS,
            "cpu_us_per_request": "CPU µs a request, each node",
            "cores_of_nodes": "cores: nodes",
            "cores_of_load": "cores: load",
            "cores_of_others": "cores: others",
            "leaders_per_node": "ranges led by each node",
            "limit": "what limits",
        },
        60.0,
        _run_scale,
        "scale",
        goals=(Goal("scale-put", "per_cpu_second", 0.8, "requests for each CPU second, nine nodes to three"),),
    ),
    Section(
        "events",
        "Latency while the cluster changes",
        (
            "Four nodes, of which three hold each range. 300 requests come each second, half reads, half updates, at a "
            "steady pace: nobody waits for an answer before the next one asks, so who asks in a pause is counted with "
            "his whole wait. Meanwhile a range is split, a replica is moved to another node, the node that "
            "leads most ranges is killed with SIGKILL, and a fresh node joins and takes over its replicas. Every value "
            "read is verified.",
            "The line of an event tells how long it took to be complete, and the latencies from its beginning to that "
            "of the next one. In the picture 30 requests are due in each 100 ms, so that p99 is the longest of them.",
        ),
        {
            "operation": "event",
            "seconds": "seconds until complete",
            "count": "requests",
            **LATENCY_COLUMNS,
            "max_us": "longest µs",
        },
        45.0,
        _run_events,
        "events",
    ),
    Section(
        "embedded",
        "Inside one process, beside SQLite and LMDB",
        (
            "One node in the program's own process, no network: point gets of 10,000 present keys and single puts of "
            "100 bytes, one after the other in one thread, each put on disk before it returns. Beside it SQLite (WAL, "
            "synchronous=FULL) and bare LMDB through py-lmdb, in turns. LMDB is what Argosy keeps rows in: it shows "
            "what versions, a log and transactions cost on top of it.",
        ),
        ID_COLUMNS | THROUGHPUT_COLUMNS | {"us": "µs each"},
        15.0,
        _run_embedded,
        "embedded",
    ),
    Section(
        "sql",
        "SQL inside one process, beside SQLite",
        (
            "One node in the program's own process, asked through the driver for Python programs, argosy.dbapi; beside "
            "it the driver sqlite3 on a file (WAL, synchronous=FULL), by the same lines with the same tables, rows and "
            "parameters, in turns. Each statement is a transaction of its own, but a load of 10,000 rows by "
            "executemany, which is one. Every row that is read is verified, and at the end all that was written.",
            "select: a row of 10,000 by its primary key. update: one column of such a row, on disk before it returns. "
            "join: ten rows, each with one of another table by that one's primary key. aggregate: count and sum over "
            "half of 100,000 rows, by a comparison. load: rows a second. SQLite is written in C and works "
            "on pages in memory; here each row passes through Python, and each statement through transactions that "
            "could span a cluster.",
        ),
        ID_COLUMNS | THROUGHPUT_COLUMNS | {"us": "µs each"},
        30.0,
        _run_sql,
        "embedded",
        goals=(
            Goal("sql-select", "per_second", 0.1, "SELECTs of a row by its primary key, of sqlite3's"),
            Goal("sql-aggregate", "per_second", 0.02, "aggregates over 100,000 rows, of sqlite3's"),
        ),
    ),
    Section(
        "failover",
        "A killed leader",
        (
            "Three nodes; the one that leads the range of all keys is killed with SIGKILL. The time runs from there to "
            "the next acknowledged write. Then it is started again, and the next trial begins.",
        ),
        {
            "operation": "what",
            "trials": "trials",
            "seconds_median": "seconds, median",
            "seconds_min": "least",
            "seconds_max": "longest",
        },
        25.0,
        _run_failover,
    ),
    Section(
        "idle",
        "Ranges that nobody asks for anything",
        (
            f"{IDLE_RANGES} ranges on three nodes, and no request: how much of a core each node uses, how much memory "
            "a range takes, and how long the first write to a sleeping range waits.",
        ),
        {
            "ranges": "ranges",
            "cpu_share_per_node": "cores used by each node",
            "bytes_per_range": "bytes a range, each node",
            "first_write_ms": "first write, ms",
            "ranges_woken": "ranges woken",
            "woken_seconds": "seconds to wake them, a write and a read each",
        },
        25.0,
        _run_idle,
    ),
)
