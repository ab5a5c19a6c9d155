"""Sections on key-value requests and transactions."""

from functools import partial

from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios import bank, idle, kv, ycsb
from argosy.bench.scenarios.coordination import etcd_api
from argosy.bench.scenarios.coordination import run as coordination
from argosy.bench.suite.section import (
    CLIENT_COLUMNS,
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    LOAD_COLUMNS,
    RUN_SECONDS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
    available_baseline,
    single_row_batches,
)

# Each load is (operation, connections, in flight on each, ranges). The loads of one tuple are reported together,
# because the ratio of puts to etcd's is much better for one range than for many.
KvLoads = tuple[tuple[tuple[str, int, int, int], ...], ...]
KV_LOADS: KvLoads = ((("put", 64, 1, 1), ("put", 64, 1, 100)), (("get", 64, 1, 1),))
PIPELINED_LOADS: KvLoads = ((("put", 8, 32, 1), ("put", 128, 2, 100)),)
FULL_LOADS: KvLoads = (*KV_LOADS, (("get", 64, 1, 100),), (("put", 1, 1, 1),), *PIPELINED_LOADS)
IDLE_RANGES = 300


def _run_kv(groups: KvLoads, seed: int, progress: ProgressFn) -> RowBatches:
    for loads in groups:
        rows = []
        for operation, connections, inflight, ranges in loads:
            params = kv.KvParams(3, connections, inflight, ranges, operation, RUN_SECONDS, RUNS, seed, all_ranges=True)
            rows += kv.run(params, available_baseline(), progress)
        yield rows


def _run_bank(seed: int, progress: ProgressFn) -> RowBatches:
    yield bank.run(bank.BankParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed), available_baseline(), progress)


def _run_coordination(seed: int, progress: ProgressFn) -> RowBatches:
    yield from coordination.run(coordination.CoordinationParams(seconds=1.0), available_baseline(), progress)


def _run_etcd_api(seed: int, progress: ProgressFn) -> RowBatches:
    params = etcd_api.EtcdApiParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed)
    yield from etcd_api.run(params, available_baseline(), progress)


def _run_ycsb(seconds: float, seed: int, progress: ProgressFn) -> RowBatches:
    yield from single_row_batches(
        ycsb.run(ycsb.YcsbParams(tuple("ABCDEF"), seconds=seconds, runs=RUNS, seed=seed), progress)
    )


def _run_idle(seed: int, progress: ProgressFn) -> RowBatches:
    yield idle.run(IDLE_RANGES, 5.0, progress)


SECTIONS = (
    Section(
        "kv",
        "Single reads and writes, compared with etcd",
        (
            "Three nodes hold one range, or 100, with three replicas each. Each put writes 100 bytes to one key and "
            "returns when a majority has synced it to disk. Each get is linearizable, and its value is "
            "verified. A three-member etcd cluster is measured in alternating runs, and each system is idle "
            "while the other is measured. Both get the same keys: each range has 10,000, and each client draws from "
            "all of them. The generators share the cores with the servers, so compare their CPU use too.",
            "Puts to one range share log entries and messages. With 100 ranges, few concurrent puts meet in "
            "one range. A large database is closer to the second case.",
            "64 × 1 means 64 clients with one request in flight each.",
        ),
        ID_COLUMNS
        | {"ranges": "ranges"}
        | LOAD_COLUMNS
        | THROUGHPUT_COLUMNS
        | LATENCY_COLUMNS
        | CPU_COLUMNS
        | CLIENT_COLUMNS,
        80.0,
        partial(_run_kv, KV_LOADS),
        "beside",
        full_run=partial(_run_kv, FULL_LOADS),
        baselines=("etcd",),
    ),
    Section(
        "bank",
        "Transactions over two ranges, compared with etcd",
        (
            "64 clients transfer money between accounts. Each transfer is a strictly serializable "
            "transaction that reads and writes two keys in two ranges, whose leaders are on different "
            "nodes. At the end, the total balance is verified in the latest state and at several timestamps "
            "during the run. etcd does the same transfers: it reads both accounts, and then writes both in a "
            "transaction that compares their revisions. The two systems are measured in alternating runs.",
            "Each system's client is a Python program with one connection: Argosy's library, and a minimal gRPC "
            "client for etcd. The table includes their CPU usage.",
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
        "etcd",
        "The etcd gateway, compared with etcd",
        (
            "One minimal gRPC client sends the same requests to three nodes of each system, in alternating runs. Its "
            "64 connections are spread over all nodes, and each has one request in flight. Each put writes 100 bytes "
            "to one of 10,000 keys. Each get is linearizable, and its value is verified.",
            "Argosy's keys are in one range. Its CPU time includes that of the three gateway processes.",
        ),
        ID_COLUMNS | LOAD_COLUMNS | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | CLIENT_COLUMNS,
        45.0,
        _run_etcd_api,
        "beside",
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
        40.0,
        partial(_run_ycsb, RUN_SECONDS / 2),
        "ycsb",
        full_run=partial(_run_ycsb, RUN_SECONDS),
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
