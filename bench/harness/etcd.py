"""The etcd baseline: new members on loopback that sync to disk."""

import asyncio
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from itertools import islice
from pathlib import Path
from types import TracebackType

from argosy.bench.harness.cluster import is_healthy, wait_for
from argosy.bench.harness.processes import free_ports, kill_and_clean_up
from argosy.bench.harness.wire.grpc_client import connect_grpc, decode_fields, encode_fields
from argosy.bench.results.errors import BenchFailed

MEMBERS = 3
START_SECONDS_MAX = 30.0
LOADERS = 8
PUTS_PER_TXN = 100  # That many rows of 100 bytes fit into one frame.


def is_installed() -> bool:
    """Return whether etcd is on the PATH."""
    return shutil.which("etcd") is not None


def require_etcd() -> None:
    """Raise BenchFailed unless etcd is installed."""
    if not is_installed():
        raise BenchFailed("not installed: etcd; put it on the PATH, or on Debian, install etcd-server")


class EtcdCluster:
    """A running etcd cluster. `leader` is the index of the member that led it after the start."""

    def __init__(self, members: int = MEMBERS, environment: Mapping[str, str] | None = None) -> None:
        self._members, self._environment = members, {**os.environ, **(environment or {})}
        self._directory = Path(tempfile.mkdtemp(prefix="argosy-etcd-", dir=os.environ.get("ARGOSY_BENCH_DIR")))
        ports = free_ports(2 * members)
        self._client_ports, self._peer_ports = ports[:members], ports[members:]
        self.processes: list[subprocess.Popen[bytes]] = []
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
        wait_for("etcd to serve", lambda: all(map(is_healthy, self.addresses)))
        leaders = wait_for("etcd's leader", lambda: [each for each in self.addresses if asyncio.run(_leads(each))])
        self.leader = self.addresses.index(leaders[0])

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
