"""The etcd baseline: new members on loopback that sync to disk, and h2load as a generator of transactions.

h2load sends one fixed body, so all its requests use the same key. `etcd` and `h2load` must be on the PATH (Debian
packages: etcd-server, nghttp2-client).
"""

import asyncio
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from itertools import islice
from pathlib import Path
from types import TracebackType

from argosy.bench.harness.cluster import is_healthy, wait_for
from argosy.bench.harness.processes import CpuMeter, free_ports, kill_and_clean_up
from argosy.bench.harness.wire.grpc_client import connect_grpc, decode_fields, encode_fields
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult

MEMBERS = 3
KEY = b"key-000000000001"
VALUE = b"v" * 100
START_SECONDS_MAX = 30.0
REQUESTS_MIN = 1000
PROBE_REQUESTS = 200  # Requests sent to each member to find the leader.
LOAD_TIMEOUT_SECONDS = 300.0
LOADERS = 8
PUTS_PER_TXN = 100  # That many rows of 100 bytes fit into one frame.

# These protobuf messages are encoded directly as (field number << 3 | 2), length, bytes. All lengths are below 128.
_RANGE_BODY = b"\x0a" + bytes([len(KEY)]) + KEY
_PUT_BODY = _RANGE_BODY + b"\x12" + bytes([len(VALUE)]) + VALUE
_PUT_IN_TXN = b"\x12" + bytes([len(_PUT_BODY)]) + _PUT_BODY
# The compare target 3 is the value.
_COMPARE = b"\x10\x03\x1a" + bytes([len(KEY)]) + KEY + b"\x3a" + bytes([len(VALUE)]) + VALUE
_TXN_BODY = b"\x0a" + bytes([len(_COMPARE)]) + _COMPARE + b"\x12" + bytes([len(_PUT_IN_TXN)]) + _PUT_IN_TXN
METHODS = {
    "put": ("Put", _PUT_BODY),
    "txn": ("Txn", _TXN_BODY),  # Compares a key's value and puts the same key.
}
assert max(map(len, (_PUT_IN_TXN, _COMPARE))) < 128, "each protobuf length must fit in one byte"


def missing_tools() -> list[str]:
    """Return the names of the required programs that are not installed."""
    return [tool for tool in ("etcd", "h2load") if shutil.which(tool) is None]


def require_etcd(with_h2load: bool = True) -> None:
    """Raise BenchFailed unless the programs are installed."""
    if missing := [tool for tool in missing_tools() if with_h2load or tool == "etcd"]:
        raise BenchFailed(f"not installed: {', '.join(missing)}; on Debian, install etcd-server and nghttp2-client")


class EtcdCluster:
    """A running etcd cluster. `leader` is the index of the member with the lowest write latency.

    With `probes` 0, the members are asked for the leader instead, and starting needs no h2load.
    `_rates` maps (operation, connections, inflight) to the requests per second of the latest such run.
    """

    def __init__(
        self, members: int = MEMBERS, environment: Mapping[str, str] | None = None, probes: int = PROBE_REQUESTS
    ) -> None:
        self._probes = probes
        self._members, self._environment = members, {**os.environ, **(environment or {})}
        self._directory = Path(tempfile.mkdtemp(prefix="argosy-etcd-", dir=os.environ.get("ARGOSY_BENCH_DIR")))
        ports = free_ports(2 * members)
        self._client_ports, self._peer_ports = ports[:members], ports[members:]
        self.processes: list[subprocess.Popen[bytes]] = []
        self._rates: dict[tuple[str, int, int], float] = {}
        self.leader = 0

    def __enter__(self) -> "EtcdCluster":
        try:
            self._start_cluster()
        except BaseException:  # Clean up after Ctrl-C as well.
            self._stop_cluster()
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        self._stop_cluster()

    @property
    def leader_address(self) -> str:
        """The host:port at which the leader serves clients."""
        return self.addresses[self.leader]

    @property
    def addresses(self) -> list[str]:
        """The host:port at which each member serves clients."""
        return [f"127.0.0.1:{port}" for port in self._client_ports]

    @property
    def pids(self) -> list[int]:
        """The process ids of the members."""
        return [process.pid for process in self.processes]

    def load(self, rows: Iterable[tuple[bytes, bytes]]) -> None:
        """Write rows with distinct keys, and restart the members. Raises BenchFailed.

        A bulk load enlarges a buffer that never shrinks, and that etcd 3.4 copies for each read.
        """
        asyncio.run(_load(self.leader_address, iter(rows)))
        leader = self.processes[self.leader]
        for process in sorted(self.processes, key=lambda each: each is leader):
            process.terminate()
            try:
                process.wait(START_SECONDS_MAX)
            except subprocess.TimeoutExpired:
                raise BenchFailed(f"an etcd member did not stop within {START_SECONDS_MAX:g} s") from None
        self.processes.clear()
        self._start_cluster()

    def _start_cluster(self) -> None:
        """Start the members, wait until they serve, and find the leader."""
        for index in range(self._members):
            self.processes.append(self._start_member(index))
        if not self._probes:
            wait_for("etcd to serve", lambda: all(map(is_healthy, self.addresses)))
            leaders = wait_for("etcd's leader", lambda: [each for each in self.addresses if asyncio.run(_leads(each))])
            self.leader = self.addresses.index(leaders[0])
            return
        deadline = time.monotonic() + START_SECONDS_MAX
        while True:
            trials = [self._run_h2load(index, "put", self._probes, 1, 1) for index in range(self._members)]
            if all(trials):
                break
            if time.monotonic() > deadline:
                raise BenchFailed(f"etcd was not ready within {START_SECONDS_MAX:.0f} s")
            time.sleep(0.2)
        self.leader = min(range(self._members), key=lambda index: _median_latency(trials[index]))

    def _stop_cluster(self) -> None:
        kill_and_clean_up(self.processes, self._directory)

    def _start_member(self, index: int) -> "subprocess.Popen[bytes]":
        client = f"http://127.0.0.1:{self._client_ports[index]}"
        member = f"http://127.0.0.1:{self._peer_ports[index]}"
        initial_cluster = ",".join(f"m{peer}=http://127.0.0.1:{port}" for peer, port in enumerate(self._peer_ports))
        options = {
            "name": f"m{index}",
            "data-dir": str(self._directory / f"m{index}"),
            "listen-client-urls": client,
            "advertise-client-urls": client,
            "listen-peer-urls": member,
            "initial-advertise-peer-urls": member,
            "initial-cluster": initial_cluster,
            "initial-cluster-state": "new",
            "log-level": "error",
            "logger": "zap",
            "quota-backend-bytes": str(8 << 30),
        }
        command = ["etcd", *(part for name, value in options.items() for part in (f"--{name}", value))]
        return subprocess.Popen(command, env=self._environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def warm_up(self, operation: str, connections: int, inflight: int) -> None:
        """Do an unreported run, which also gives `run_for` its first estimate of the request rate."""
        self._run(operation, connections, inflight, REQUESTS_MIN)

    def run_for(self, operation: str, connections: int, inflight: int, seconds: float) -> RunResult:
        """Send as many requests as will take about `seconds`, judging by the previous run with the same parameters."""
        rate = self._rates[operation, connections, inflight]
        return self._run(operation, connections, inflight, max(REQUESTS_MIN, int(rate * seconds)))

    def _run(self, operation: str, connections: int, inflight: int, requests: int) -> RunResult:
        """Send `requests` requests to the leader. Raises BenchFailed unless all of them succeed."""
        meter = CpuMeter([process.pid for process in self.processes])
        latencies = self._run_h2load(self.leader, operation, requests, connections, inflight)
        usage = meter.usage()
        if latencies is None:
            raise BenchFailed(f"etcd: some of {requests} {operation} requests failed")
        requests = len(latencies)  # There is at least one for each stream.
        ended = max(started + latency for started, latency in latencies)
        span = (ended - latencies[0][0]) / 1e6  # Uses h2load's clock, which excludes its startup.
        sorted_latencies = sorted(each[1] for each in latencies)
        result = RunResult(requests, span if span > 0 else usage.seconds, sorted_latencies, usage.per_request(requests))
        self._rates[operation, connections, inflight] = result.per_second
        return result

    def _run_h2load(
        self, index: int, operation: str, requests: int, connections: int, inflight: int
    ) -> list[tuple[int, int]] | None:
        """Return the (start time, latency) of each request in microseconds, sorted, or None if any request failed."""
        method, message = METHODS[operation]
        body, log = self._directory / "body", self._directory / "load.log"
        # The gRPC framing is a compression flag, the length and the message.
        body.write_bytes(b"\0" + len(message).to_bytes(4, "big") + message)
        log.unlink(missing_ok=True)
        command = [
            "h2load",
            "-t",
            "1",
            "-n",
            str(max(requests, connections * inflight)),
            "-c",
            str(connections),
            "-m",
            str(inflight),
        ]
        command += ["-d", str(body), "--log-file", str(log), "-H", "content-type: application/grpc"]
        command += ["-H", "te: trailers", f"http://127.0.0.1:{self._client_ports[index]}/etcdserverpb.KV/{method}"]
        process = subprocess.run(command, capture_output=True, text=True, timeout=LOAD_TIMEOUT_SECONDS, check=False)
        if (
            process.returncode
            or f"{max(requests, connections * inflight)} 2xx" not in process.stdout
            or not log.exists()
        ):
            return None
        rows = [tuple(map(int, line.split("\t"))) for line in log.read_text().splitlines()]
        return sorted((row[0], row[2]) for row in rows)


async def _leads(address: str) -> bool:
    """Return whether the member id in the header of a member's status is that of its leader."""
    with closing(await connect_grpc(address)) as connection:
        status = dict(decode_fields(await connection.call("/etcdserverpb.Maintenance/Status", b"")))
    header = status[1]
    assert isinstance(header, bytes), "the header is a message"
    return dict(decode_fields(header))[2] == status.get(4)


async def _load(address: str, rows: Iterator[tuple[bytes, bytes]]) -> None:
    async def write_batches() -> None:
        while puts := [encode_fields((1, key), (2, value)) for key, value in islice(rows, PUTS_PER_TXN)]:
            on_success = [(2, encode_fields((2, put))) for put in puts]
            await connection.call("/etcdserverpb.KV/Txn", encode_fields(*on_success))

    with closing(await connect_grpc(address)) as connection:
        await asyncio.gather(*(write_batches() for _ in range(LOADERS)))


def _median_latency(rows: list[tuple[int, int]] | None) -> float:
    if not rows:
        return float("inf")
    return sorted(row[1] for row in rows)[len(rows) // 2]
