"""The clients of a load process: Argosy's library, the wire protocol generator, gRPC for etcd, and libpq for SQL."""

import asyncio
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from random import Random
from typing import Any

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.wire import etcd_transfers
from argosy.bench.harness.wire.etcd_generator import ETCD_PUT, ETCD_RANGE, EtcdGenerator
from argosy.bench.harness.wire.grpc_client import GrpcConnection, connect_grpc, encode_fields
from argosy.bench.harness.wire.load_generator import LoadGenerator
from argosy.bench.harness.wire.sharded_generator import ShardedGenerator
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.workloads.keys import expected_value
from argosy.bench.workloads.spread import KEYS_PER_RANGE, SPREAD_WORKLOADS, KeyLayout, Transfers
from argosy.bench.workloads.tpcc.rules import Size
from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.runtime import remote
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable


@dataclass(frozen=True, slots=True)
class LoadSpec:
    """A load of `inflight` concurrent steps. `client` is a key of `SOURCES`.

    - "wire" and "etcd-wire" open one connection for each of the `routes`, and use `keys` keys there. With
      `clients`, that many clients each use all routes instead.
    - "libpq" uses the fields from `warehouses` to `first_client`, which numbers its clients. Its `addresses` are URLs.
    - "library" runs an open loop if `rate`, in steps per second, is not 0.
    """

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
    keys: int = KEYS_PER_RANGE
    warehouses: int = 0
    scale: float = 1.0
    isolation: str = ""
    first_client: int = 0
    rate: float = 0.0
    clients: int = 0


class Source(ClosedLoop):
    """A client that sends load in one thread, while another takes samples and finally sets `stopped`."""

    def __init__(self, spec: LoadSpec) -> None:
        super().__init__()
        self._spec = spec
        self._workload = SPREAD_WORKLOADS[spec.workload](KeyLayout(spec.ranges, spec.prefix), Random(spec.seed))


class LibrarySource(Source):
    """Argosy's client library, which follows splits and moves, and supports TLS."""

    def run(self) -> None:
        """Run all loops on one connection."""
        with remote.open_connection(self._spec.addresses, self._spec.tls_dir) as (connection, driver):
            driver.run(self._run_loops(connection.core))

    def _run_loops(self, database: KvDatabase) -> Coro[None]:
        arrivals = self._arrivals()
        yield from Gather(tuple(self._loop(database, arrivals) for _ in range(self._spec.inflight)))

    def _arrivals(self) -> Iterator[float]:
        """Yield the time at which each step is due: at once, or with a `rate` as a Poisson process."""
        rng = Random(f"arrivals {self._spec.seed}")
        due = time.perf_counter()
        while not self.stopped:
            due = due + rng.expovariate(self._spec.rate) if self._spec.rate else time.perf_counter()
            yield due

    def _loop(self, database: KvDatabase, arrivals: Iterator[float]) -> Coro[None]:
        for due in arrivals:
            try:
                while (early := due - time.perf_counter()) > 0:
                    yield Sleep(early)
                yield from self._workload.step(database)
                self.record(due)  # This includes the wait for a free loop.
            except (Aborted, OutcomeUnknown, Unavailable) as error:
                self.record_failure(error)
            except BaseException:
                self.stopped = True
                raise


class WireSource(LoadGenerator):
    """Pre-encoded puts or gets on fixed routes."""

    def __init__(self, spec: LoadSpec) -> None:
        super().__init__([LoadRoute(**each) for each in spec.routes], spec.keys, spec.workload, spec.created_ts)
        self._inflight, self._rng = spec.inflight, Random(spec.seed)

    def run(self) -> None:
        """Send the load until `stopped` is set and the requests in flight have ended."""
        self.run_closed(self._inflight, self._rng)


class EtcdSource(Source):
    """Puts, linearizable gets or transfers on the same keys and values, spread evenly over the given etcd members."""

    def run(self) -> None:
        """Run all loops on one connection per member."""
        asyncio.run(self._run_loops())

    async def _run_loops(self) -> None:
        connections = [await connect_grpc(address) for address in self._spec.addresses.split(",")]
        loops = (self._loop(connections[index % len(connections)]) for index in range(self._spec.inflight))
        await asyncio.gather(*loops)

    async def _loop(self, connection: GrpcConnection) -> None:
        for _ in self.steps():
            if isinstance(self._workload, Transfers):
                await etcd_transfers.transfer(connection, *self._workload.pick_pair())
                continue
            key = self._workload.pick_key()
            if self._spec.workload == "put":
                await etcd_put(connection, key, expected_value(key))
            elif not (await connection.call(ETCD_RANGE, encode_fields((1, key)))).count(expected_value(key)):
                raise Violation(f"etcd: a get of {key!r} did not return its value")


async def etcd_put(connection: GrpcConnection, key: bytes, value: bytes) -> None:
    """Write one key. Raises BenchFailed if etcd refuses."""
    await connection.call(ETCD_PUT, encode_fields((1, key), (2, value)))


def _wire_source(spec: LoadSpec) -> ClosedLoop:
    if not spec.clients:
        return WireSource(spec)
    routes = [LoadRoute(**each) for each in spec.routes]
    rng = Random(spec.seed)
    return ShardedGenerator(routes, spec.keys, spec.workload, spec.created_ts, spec.clients, spec.inflight, rng)


def _etcd_wire_source(spec: LoadSpec) -> ClosedLoop:
    routes = [LoadRoute(**each) for each in spec.routes]
    by_client = [routes] * spec.clients if spec.clients else [[route] for route in routes]
    return EtcdGenerator(spec.addresses, by_client, spec.keys, spec.workload, spec.inflight, Random(spec.seed))


def _libpq_source(spec: LoadSpec) -> ClosedLoop:
    from argosy.bench.harness.steady.libpq import InsertClients, TpccClients  # Other loads do not need psycopg.

    numbers = range(spec.first_client, spec.first_client + spec.inflight)
    if spec.workload == "insert":
        return InsertClients(spec.addresses.split(","), numbers)
    return TpccClients(spec.addresses.split(","), numbers, Size(spec.warehouses, spec.scale), spec.isolation, spec.seed)


SOURCES: dict[str, Callable[[LoadSpec], ClosedLoop]] = {
    "library": LibrarySource,
    "wire": _wire_source,
    "etcd": EtcdSource,
    "etcd-wire": _etcd_wire_source,
    "libpq": _libpq_source,
}
