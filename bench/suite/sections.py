"""The sections of the suite in order, each with its benchmark, explanatory text, table columns and plot.

To add a benchmark to the suite, add an entry to `SECTIONS` and its name to `SECTION_NAMES` in `bench/cli.py`.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING

from argosy.bench.harness import etcd
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios import bank, events, failover, idle, kv, scale, ycsb
from argosy.bench.scenarios.coordination import run as coordination
from argosy.bench.scenarios.local import embedded, sql

if TYPE_CHECKING:
    from matplotlib.figure import Figure

# A batch holds rows that were measured together and are only meaningful together.
RowBatches = Generator[Sequence[ResultRow], None, None]
RUN_SECONDS = 2.0
RUNS = 3
KV_LOADS = (("put", 64, 1), ("put", 8, 32), ("get", 64, 1))  # (operation, connections, in flight each)
IDLE_RANGES = 300


@dataclass(frozen=True, slots=True)
class Goal:
    """A target for a ratio row: `metric` of the row for `operation` should be at least `minimum`."""

    operation: str
    metric: str
    minimum: float
    text: str


@dataclass(frozen=True, slots=True)
class Section:
    """One section of the suite and its report. It is skipped if less than `estimated_seconds` remain.

    `columns` maps row fields to table headings. `plot` is a key of `PLOTS` in `bench/suite/plots.py`.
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
        """Return the comma-separated names of the section's baselines that are not installed."""
        return ", ".join(each for each in self.baselines if each == "etcd" and etcd.missing_tools())

    def draw(self, rows: Sequence[ResultRow]) -> "Figure | None":
        """Return the section's plot, or None if it has no plot or no rows."""
        from argosy.bench.suite import plots

        return plots.PLOTS[self.plot](rows) if self.plot and rows else None


def _available_baseline() -> str | None:
    return None if etcd.missing_tools() else "etcd"


def _single_row_batches(rows: Generator[ResultRow, None, None]) -> RowBatches:
    """Yield each row as its own batch, for rows that are measured one after another."""
    with closing(rows):
        for row in rows:
            yield [row]


def _run_kv(seed: int, progress: ProgressFn) -> RowBatches:
    for operation, connections, inflight in KV_LOADS:
        params = kv.KvParams(3, connections, inflight, 1, operation, RUN_SECONDS, RUNS, seed)
        yield kv.run(params, _available_baseline(), progress)


def _run_bank(seed: int, progress: ProgressFn) -> RowBatches:
    yield bank.run(bank.BankParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed), _available_baseline(), progress)


def _run_coordination(seed: int, progress: ProgressFn) -> RowBatches:
    yield from coordination.run(coordination.CoordinationParams(seconds=1.0), _available_baseline(), progress)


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


THROUGHPUT_COLUMNS = {"per_second": "per second, median", "per_second_min": "min", "per_second_max": "max"}
LATENCY_COLUMNS = {"p50_us": "p50 µs", "p99_us": "p99 µs"}
CPU_COLUMNS = {"cpu_us_per_request_all": "CPU µs per request, all servers"}
CLIENT_COLUMNS = {"generator_cpu_share": "client cores", "cores_of_others": "other cores"}
LOAD_COLUMNS = {"connections": "connections", "inflight": "in flight per connection"}
ID_COLUMNS = {"peer": "system", "ratio": "ratio", "operation": "operation"}

SECTIONS: tuple[Section, ...] = (
    Section(
        "kv",
        "Single reads and writes, compared with etcd",
        (
            "Three nodes hold one range with three replicas. Each put writes 100 bytes to one key and "
            "returns when a majority has synced it to disk. Each get is linearizable, and its value is "
            "verified. A three-member etcd cluster is measured in alternating runs, and each system is idle "
            "while the other is measured. etcd's load generator (h2load) always uses the same key, which is "
            "cheap for etcd. Argosy's requests are spread over 10,000 keys.",
            "64 × 1 means 64 connections with one request in flight on each; 8 × 32 means 8 connections with 32 each.",
        ),
        ID_COLUMNS | LOAD_COLUMNS | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | CLIENT_COLUMNS,
        60.0,
        _run_kv,
        "beside",
        baselines=("etcd",),
    ),
    Section(
        "bank",
        "Transactions over two ranges, compared with etcd on one key",
        (
            "64 clients transfer money between accounts. Each transfer is a strictly serializable "
            "transaction that reads and writes two keys in two ranges, whose leaders are on different "
            "nodes. At the end, the total balance is verified in the latest state and at several timestamps "
            "during the run. etcd's transaction does less: it compares the value of one key and puts the "
            "same key. The two systems are measured in alternating runs, with 64 clients each.",
            "Argosy's client is a Python program with one connection. The table includes its CPU usage.",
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
        goals=(Goal("transfer", "per_second", 0.5, "two-range transfers against etcd's compare-and-put on one key"),),
        baselines=("etcd",),
    ),
    Section(
        "coordination",
        "Watches, compare-and-set and locks, compared with etcd",
        (
            "One asyncio process sends the same loads to three nodes of each system, in alternating runs. It uses "
            "Argosy's Python API, and a minimal gRPC client for etcd, which needs less CPU and does not decode events.",
            "watch-latency is the time from sending a put until a watcher on another connection has its event. "
            "watch-events counts the events that reach 100 watchers of one prefix on 8 connections, while 16 clients "
            "write. In compare-and-set, 64 clients each update their own key. In lock, 8 connections take and release "
            "one lock. idle-coordination is the CPU for 10,000 leases of 10 s that are kept alive, and 1,000 watches.",
        ),
        ID_COLUMNS | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | {"cpu_share_per_node": "cores used, by node"},
        80.0,
        _run_coordination,
        baselines=("etcd",),
    ),
    Section(
        "ycsb",
        "YCSB workloads A to F",
        (
            "The Yahoo! Cloud Serving Benchmark runs on three nodes with four ranges and 10,000 records of "
            "1,000 bytes. One Python client uses 8 connections with 8 operations in flight on each. A: half "
            "reads, half updates. B: 5% updates. C: reads only. D: reads of new records, 5% inserts. E: "
            "scans of up to 100 records, 5% inserts. F: half reads, half read-modify-write transactions. "
            "Records follow a zipfian distribution with YCSB's exponent of 0.99; in D, the newest record is "
            "the most likely.",
            "Every value read must have been written for its key, and scans must be sorted and complete. "
            "All records are read back at the end. A scan in E returns 50 records on average.",
        ),
        ID_COLUMNS | {"mix": "mix"} | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | CLIENT_COLUMNS,
        60.0,
        _run_ycsb,
        "ycsb",
    ),
    Section(
        "scale",
        "Scaling with cluster size",
        (
            "Clusters of 1, 3, 5, 7 and 9 node processes have two ranges per node. Every range has three "
            "replicas (one in the single-node cluster), and the leaders are spread over all nodes. The load "
            "is single-key puts of 100 bytes. Each node adds 16 connections with 16 requests in flight on "
            "each, so the load per node is constant.",
            "All nodes and the load generator share the cores of one machine, so throughput cannot grow "
            "with the cluster here: nine nodes have as many cores as one. The main metric is therefore "
            "requests per CPU second of all nodes together, which shows whether a request costs more in a "
            "larger cluster. With a core or machine per node, throughput would follow this metric. The "
            "single node is not comparable with the other sizes, because it writes each put once instead of "
            "three times.",
        ),
        {
            "ratio": "ratio",
            "nodes": "nodes",
            "per_cpu_second": "requests per CPU second of the nodes",
            "per_second": "per second, median",
            **LATENCY_COLUMNS,
            "cpu_us_per_request": "CPU µs per request, by node",
            "cores_of_nodes": "cores: nodes",
            "cores_of_load": "cores: load",
            "cores_of_others": "cores: others",
            "leaders_per_node": "leaders per node",
            "limit": "bottleneck",
        },
        60.0,
        _run_scale,
        "scale",
        goals=(Goal("scale-put", "per_cpu_second", 0.8, "requests per CPU second, nine nodes against three"),),
    ),
    Section(
        "events",
        "Latency while the cluster changes",
        (
            "Four nodes hold ranges with three replicas each. Requests arrive at a fixed 300 per second, "
            "half reads and half updates. They do not wait for earlier requests, so every request that is "
            "due during an outage counts with its full delay. Meanwhile, a range is split, a replica is "
            "moved, the node with the most leaders is killed with SIGKILL, and a new node joins and takes "
            "over its replicas. Every value read is verified.",
            "Each row gives the duration of an event and the latencies from its start to the start of the "
            "next event. In the plot, each 100 ms interval has 30 requests, so its p99 equals its maximum.",
        ),
        {
            "operation": "event",
            "seconds": "duration, s",
            "count": "requests",
            **LATENCY_COLUMNS,
            "max_us": "max µs",
        },
        45.0,
        _run_events,
        "events",
    ),
    Section(
        "embedded",
        "Embedded database, compared with SQLite and LMDB",
        (
            "One node runs inside the program's process, without a network. A single thread runs point gets "
            "of 10,000 existing keys, and puts of 100 bytes that are synced to disk before they return. "
            "SQLite (WAL, synchronous=FULL) and LMDB (through py-lmdb) are measured in alternating runs. "
            "Argosy stores its data in LMDB, so that baseline shows the added cost of versioning, the Raft "
            "log and transactions.",
        ),
        ID_COLUMNS | THROUGHPUT_COLUMNS | {"us": "µs per operation"},
        15.0,
        _run_embedded,
        "embedded",
    ),
    Section(
        "sql",
        "Embedded SQL, compared with SQLite",
        (
            "One node runs inside the program's process and is queried through the DB-API driver, "
            "argosy.dbapi. In alternating runs, the same code runs the same statements on the same data "
            "through sqlite3, on a file (WAL, synchronous=FULL). Each statement is its own transaction, "
            "except that a load inserts 10,000 rows with executemany in one transaction. Every row read is "
            "verified, and all writes are verified at the end.",
            "select reads one of 10,000 rows by primary key. update changes one column of such a row and "
            "syncs it to disk. join matches ten rows with another table by primary key. aggregate computes "
            "a count and a sum over the half of 100,000 rows that pass a filter. load is counted in rows "
            "per second. SQLite is written in C and works on pages in memory. In Argosy, every row passes "
            "through Python, and every statement uses transactions that could span a cluster.",
        ),
        ID_COLUMNS | THROUGHPUT_COLUMNS | {"us": "µs per operation"},
        30.0,
        _run_sql,
        "embedded",
        goals=(
            Goal("sql-select", "per_second", 0.1, "SELECT by primary key against SQLite"),
            Goal("sql-aggregate", "per_second", 0.02, "aggregates over 100,000 rows against SQLite"),
        ),
    ),
    Section(
        "failover",
        "Failover after a leader is killed",
        (
            "In a three-node cluster, the leader of the only user range is killed with SIGKILL. A trial "
            "measures the time until the next acknowledged write. The node is restarted before the next "
            "trial.",
        ),
        {
            "operation": "operation",
            "trials": "trials",
            "seconds_median": "seconds, median",
            "seconds_min": "min",
            "seconds_max": "max",
        },
        25.0,
        _run_failover,
    ),
    Section(
        "idle",
        "Idle ranges",
        (
            f"Three nodes hold {IDLE_RANGES} ranges and receive no requests. The table gives each node's CPU "
            "usage, the memory per range, and the latency of the first write to an idle range.",
        ),
        {
            "ranges": "ranges",
            "cpu_share_per_node": "cores used, by node",
            "bytes_per_range": "bytes per range, by node",
            "first_write_ms": "first write, ms",
            "ranges_woken": "ranges woken",
            "woken_seconds": "seconds to write and read in all of them",
        },
        25.0,
        _run_idle,
    ),
)
