"""The client processes of an upgrade, their progress and their history."""

import itertools
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from math import inf
from types import ModuleType

import argosy
from argosy.bench.harness.launcher import LoggedProcess
from tests.chaos import client as chaos
from tests.chaos import history
from tests.chaos.history import HistoryReader, Record
from tests.production.checklist import APPLICATION
from tests.production.cluster import ProductionCluster
from tests.production.monitor import RunFailed
from tests.production.release import Release
from tests.upgrade.clients import gateways, native
from tests.upgrade.clients.probes import CREATE_LISTS

STALL_SECONDS = 30.0


@dataclass
class Client:
    process: LoggedProcess
    reader: HistoryReader
    succeeded_at: dict[str, float]  # by probe; 0 until the first success
    excused_until: float = 0.0  # the end of the last restart of the only node that the client uses


class Load:
    """The clients of a cluster. While they run, each wait of the cluster fails if one has exited or stalled."""

    def __init__(self, cluster: ProductionCluster) -> None:
        self._cluster = cluster
        self._tls_dir = cluster.checklist.tls_dir(APPLICATION)
        self._clients: dict[str, Client] = {}
        self._records: list[Record] = []
        self._longest_gap = (0.0, "")
        self._documents: dict[bytes, bytes] = {}
        # An application uses two numbers. With an odd step, every second one reads from the nearest replica.
        self._numbers = itertools.count(1, step=3)
        cluster.checks.append(self._check)

    def create_data(self) -> None:
        with self._cluster.connect() as sql:
            sql.execute(CREATE_LISTS)
        for number in range(1, native.RANGES + 1):
            self._cluster.command("split", chaos.range_prefix(number))

    def add_documents(self) -> None:
        """Check the large compressible values so far, and write more. Every release must read them after a rollback."""
        with argosy.connect(self._cluster.address(), tls_dir=self._tls_dir, timeout=STALL_SECONDS) as db:
            if dict(db.scan(prefix="documents/")) != self._documents:
                raise RunFailed("the large values differ from those that were written")
            for repeats in 100, 1000, 12_000:
                key = b"documents/%03d" % len(self._documents)
                self._documents[key] = key * repeats
                db.put(key, self._documents[key])

    def start_gateway_clients(self, release: Release) -> None:
        checklist = self._cluster.checklist
        for slot in self._cluster.slots:
            conninfo = checklist.conninfo(slot, APPLICATION)
            self._start(f"clients-of-node{slot}", release, gateways, conninfo, checklist.addresses[slot].etcd)

    def start_application(self, name: str, release: Release) -> None:
        self._start(name, release, native, self._cluster.address())
        self.wait_for_progress()

    def _start(self, name: str, release: Release, module: ModuleType, *addresses: str) -> None:
        path = self._cluster.logs / f"{name}.jsonl"
        path.touch()
        arguments = (module.__name__, path, next(self._numbers), *addresses, self._tls_dir)
        process = self._cluster.spawn(release, name, *arguments)
        self._clients[name] = Client(process, HistoryReader(path), dict.fromkeys(module.PROBE_NAMES, 0.0))

    @contextmanager
    def restart_of(self, slot: int) -> Iterator[None]:
        """Let the clients of a node's gateways wait. The cluster and its monitor limit the time of the restart."""
        client = self._clients[f"clients-of-node{slot}"]
        client.excused_until = inf
        yield
        client.excused_until = time.monotonic()

    def _check(self) -> None:
        oldest_allowed = time.monotonic() - STALL_SECONDS
        stalled = []
        for name, client in self._clients.items():
            client.process.require_running()
            for record in client.reader.read():
                self._records.append(record)
                if record.probe and record.outcome == "ok":
                    gap = record.end - (client.succeeded_at[record.probe] or record.begin)
                    self._longest_gap = max(self._longest_gap, (gap, f"{record.probe} in {name}"))
                    client.succeeded_at[record.probe] = record.end
            if client.excused_until < oldest_allowed:
                stalled += [
                    f"{probe} in {name}" for probe, last in client.succeeded_at.items() if 0 < last < oldest_allowed
                ]
        if stalled:
            raise RunFailed(f"stalled for {STALL_SECONDS:.0f} s: {', '.join(stalled)}")

    def _last_successes(self) -> dict[str, float]:
        return {
            f"{probe} in {name}": succeeded_at
            for name, client in self._clients.items()
            for probe, succeeded_at in client.succeeded_at.items()
        }

    def wait_for_progress(self) -> None:
        since = time.monotonic()
        for probe in self._last_successes():
            self._cluster.wait(f"a success of {probe}", lambda probe=probe: self._last_successes()[probe] > since)

    def finish(self) -> str:
        """Stop the clients, and check their history against the final data. Returns a summary."""
        self.wait_for_progress()
        self._cluster.checks.remove(self._check)
        for client in self._clients.values():
            client.process.terminate()
        for client in self._clients.values():
            self._cluster.wait_for_exit(client.process)
            self._records += client.reader.read()
        history.check([*self._records, *self._read_everything()])
        count = sum(record.outcome == "ok" for record in self._records)
        seconds, probe = self._longest_gap
        self._cluster.keeps_logs = seconds > STALL_SECONDS
        return f"{count:,} operations agree; the longest gap was {seconds:.1f} s, for {probe}"

    def _read_everything(self) -> list[Record]:
        begin = time.monotonic()
        with argosy.connect(self._cluster.address(), tls_dir=self._tls_dir) as db, self._cluster.connect() as sql:
            keys = {key.decode(): value for key, value in db.scan(prefix="r")}
            rows = sorted(sql.execute("SELECT name, items FROM lists"))
        end = time.monotonic()
        reads = chaos.final_reads(keys, native.RANGES, begin, end)
        lists = [[name, chaos.items_of(items.encode())] for name, items in rows]
        return [*reads, Record(0, len(reads), begin, end, "ok", steps=[["scan", "sql/", "sql0", lists]])]
