"""The clients of a load process: Argosy's library, the wire protocol generator, and gRPC for etcd."""

import asyncio
import time
from dataclasses import dataclass, field
from math import inf
from random import Random
from typing import Any

from argosy.bench.harness.wire.grpc_client import GrpcConnection, connect_grpc, encode_fields
from argosy.bench.harness.wire.load_generator import GeneratorConfig, LoadGenerator
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.workloads.keys import expected_value
from argosy.bench.workloads.spread import KEYS_PER_RANGE, SPREAD_WORKLOADS, KeyLayout
from argosy.node.base.coroutine import Coro, Gather
from argosy.runtime import remote
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

ETCD_PUT, ETCD_RANGE = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range"


@dataclass(frozen=True, slots=True)
class LoadSpec:
    """A load of `inflight` concurrent steps. `client` is a key of `SOURCES`. Only "wire" uses the last two fields."""

    client: str
    workload: str
    addresses: str
    inflight: int
    ranges: int
    prefix: str = ""
    tls_dir: str | None = None
    seed: int = 1
    routes: list[dict[str, Any]] = field(default_factory=list)
    created_ts: int = 0


class Source:
    """A client that sends load in one thread, while another takes samples and finally sets `stopped`."""

    drains = True  # Whether `run` returns after `stopped` is set, once the steps in flight have ended.

    def __init__(self, spec: LoadSpec) -> None:
        self._spec = spec
        self._workload = SPREAD_WORKLOADS[spec.workload](KeyLayout(spec.ranges, spec.prefix), Random(spec.seed))
        self._latencies: list[float] = []
        self._failed = 0
        self.stopped = False

    def run(self) -> None:
        """Send the load."""
        raise NotImplementedError

    def take(self) -> tuple[list[float], int]:
        """Return the latencies in microseconds since the last call, and the number of failures since the start."""
        latencies, self._latencies = self._latencies, []
        return latencies, self._failed


class LibrarySource(Source):
    """Argosy's client library, which follows splits and moves, and supports TLS."""

    def run(self) -> None:
        """Run all loops on one connection."""
        with remote.open_connection(self._spec.addresses, self._spec.tls_dir) as (connection, driver):
            driver.run(self._run_loops(connection.core))

    def _run_loops(self, database: KvDatabase) -> Coro[None]:
        yield from Gather(tuple(self._loop(database) for _ in range(self._spec.inflight)))

    def _loop(self, database: KvDatabase) -> Coro[None]:
        step, now = self._workload.step, time.perf_counter
        while not self.stopped:
            started = now()
            try:
                yield from step(database)
            except (Aborted, OutcomeUnknown, Unavailable):
                self._failed += 1
            except BaseException:
                self.stopped = True
                raise
            else:
                self._latencies.append((now() - started) * 1e6)


class WireSource(Source):
    """Pre-encoded puts or gets, with one connection per range.

    The client library needs about as much CPU for a get as a node does, and would not fit beside nine nodes.
    """

    drains = False

    def __init__(self, spec: LoadSpec) -> None:
        super().__init__(spec)
        routes = [LoadRoute(**each) for each in spec.routes]
        inflight = max(1, spec.inflight // len(routes))
        self._generator = LoadGenerator(
            GeneratorConfig(spec.workload, len(routes), inflight, KEYS_PER_RANGE, spec.seed, spec.created_ts, routes)
        )

    def run(self) -> None:
        """Send requests until the process exits."""
        self._generator.run(inf)

    def take(self) -> tuple[list[float], int]:
        """Return the generator's latencies, and count its refused requests as failures."""
        latencies, self._generator.latencies = self._generator.latencies, []
        return latencies, self._generator.refused


class EtcdSource(Source):
    """Puts or linearizable gets of the same keys and values, spread evenly over the given etcd members."""

    def run(self) -> None:
        """Run all loops on one connection per member."""
        asyncio.run(self._run_loops())

    async def _run_loops(self) -> None:
        connections = [await connect_grpc(address) for address in self._spec.addresses.split(",")]
        loops = (self._loop(connections[index % len(connections)]) for index in range(self._spec.inflight))
        await asyncio.gather(*loops)

    async def _loop(self, connection: GrpcConnection) -> None:
        while not self.stopped:
            key, started = self._workload.pick_key(), time.perf_counter()
            if self._spec.workload == "put":
                await etcd_put(connection, key, expected_value(key))
            elif not (await connection.call(ETCD_RANGE, encode_fields((1, key)))).count(expected_value(key)):
                raise Violation(f"etcd: a get of {key!r} did not return its value")
            self._latencies.append((time.perf_counter() - started) * 1e6)


async def etcd_put(connection: GrpcConnection, key: bytes, value: bytes) -> None:
    """Write one key. Raises BenchFailed if etcd refuses."""
    await connection.call(ETCD_PUT, encode_fields((1, key), (2, value)))


SOURCES: dict[str, type[Source]] = {"library": LibrarySource, "wire": WireSource, "etcd": EtcdSource}
