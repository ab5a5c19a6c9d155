"""Keys on one node, through `argosy.connect` and through the etcd port, beside one member of etcd."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, closing, contextmanager
from functools import partial
from itertools import batched
from types import SimpleNamespace
from typing import Any

import argosy
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, EtcdGatewayCluster, ProcessCluster
from argosy.bench.harness.etcd import PUTS_PER_TXN, EtcdCluster
from argosy.bench.harness.wire.grpc_client import GrpcConnection, connect_grpc, decode_fields, encode_fields
from argosy.bench.scenarios.features.cases import SIZE_MAX, Case, Interface, Server, Trial
from argosy.bench.scenarios.features.keys import Pairs, gets_async, pairs_of, puts_async
from argosy.gateway.process.protocols import PROTOCOLS

Work = Callable[[Any, Pairs], Awaitable[object]]
TTL_SECONDS = 600


class _EtcdKeys:
    """The methods of `AsyncDatabase` that the cases use, on etcd's API. The numbers are those of its fields."""

    def __init__(self, connection: GrpcConnection) -> None:
        self._connection = connection
        self._lock_lease = 0

    async def _call(self, method: str, *fields: tuple[int, int | bytes]) -> list[tuple[int, Any]]:
        return list(decode_fields(await self._connection.call(f"/etcdserverpb.{method}", encode_fields(*fields))))

    async def get(self, key: bytes) -> object:
        return dict(decode_fields(dict(await self._call("KV/Range", (1, key)))[2]))[5]

    async def put(self, key: bytes, value: bytes, ttl: int | None = None, if_version: int | None = None) -> object:
        if if_version is None:
            return await self._call("KV/Put", (1, key), (2, value), (3, await self._grant(ttl) if ttl else 0))
        compare = encode_fields((2, 2), (3, key), (6, if_version))
        put = encode_fields((2, encode_fields((1, key), (2, value))))
        header = dict(await self._call("KV/Txn", (1, compare), (2, put)))[1]
        return dict(decode_fields(header))[3]

    async def _grant(self, ttl: int) -> Any:
        return dict(await self._call("Lease/LeaseGrant", (1, ttl)))[2]

    @asynccontextmanager
    async def lock(self, name: str) -> AsyncIterator[None]:
        self._lock_lease = self._lock_lease or await self._grant(TTL_SECONDS)
        request = encode_fields((1, name.encode()), (2, self._lock_lease))
        held = dict(decode_fields(await self._connection.call("/v3lockpb.Lock/Lock", request)))[2]
        yield
        await self._connection.call("/v3lockpb.Lock/Unlock", encode_fields((1, held)))

    @asynccontextmanager
    async def watch(self, start: bytes, end: bytes) -> AsyncIterator[AsyncIterator[object]]:
        async def batches() -> AsyncIterator[object]:
            while reply := await stream.receive():
                yield SimpleNamespace(changes=[event for number, event in decode_fields(reply) if number == 11])

        stream = self._connection.open_stream("/etcdserverpb.Watch/Watch")
        self._connection.send(stream, encode_fields((1, encode_fields((1, start), (2, end)))))
        await stream.receive()  # the confirmation
        yield batches()

    async def scan(self, start: bytes, end: bytes) -> AsyncIterator[object]:
        for number, row in await self._call("KV/Range", (1, start), (2, end)):
            if number == 2:
                fields = dict(decode_fields(row))
                yield fields[1], fields[5]

    async def delete_range(self, start: bytes, end: bytes) -> object:
        return dict(await self._call("KV/DeleteRange", (1, start), (2, end)))[2]

    async def batch(self, pairs: Pairs) -> None:
        for chunk in batched(pairs, PUTS_PER_TXN, strict=False):
            puts = (encode_fields((2, encode_fields((1, key), (2, value)))) for key, value in chunk)
            await self._call("KV/Txn", *((2, each) for each in puts))


@asynccontextmanager
async def _connect_etcd(address: str) -> AsyncIterator[_EtcdKeys]:
    with closing(await connect_grpc(address)) as connection:
        yield _EtcdKeys(connection)


@contextmanager
def _start_servers(is_port: bool) -> Iterator[tuple[Server, Server]]:
    with EtcdCluster(members=1) as etcd, EtcdGatewayCluster() if is_port else ProcessCluster() as cluster:
        cluster.start(1, CLUSTER_SETTINGS)
        address = cluster.endpoints[0] if isinstance(cluster, EtcdGatewayCluster) else cluster.address()
        yield Server(address, cluster.pids), Server(etcd.leader_address, etcd.pids)


async def _scan(db: Any, pairs: Pairs) -> object:
    return [pair async for pair in db.scan(pairs[0][0], pairs[-1][0] + b"\0")]


async def _delete_range(db: Any, pairs: Pairs) -> object:
    return await db.delete_range(pairs[0][0], pairs[-1][0] + b"\0")


async def _batch(db: Any, pairs: Pairs) -> None:
    await db.batch(pairs)


async def _compare_and_set(db: Any, pairs: Pairs) -> None:
    version = 0
    for _, value in pairs:
        version = await db.put(pairs[0][0], value, if_version=version)


async def _watched_puts(db: Any, pairs: Pairs) -> object:
    counts = []
    async with db.watch(start=pairs[0][0], end=pairs[-1][0] + b"\0") as batches:
        for key, value in pairs:
            await db.put(key, value)
            counts.append(len((await anext(batches)).changes))
    return counts


async def _locks(db: Any, pairs: Pairs) -> None:
    for _ in pairs:
        async with db.lock("lock"):
            pass


def _interface(name: str, is_port: bool) -> Interface:
    async def measure(work: Work, is_stored: bool, trial: Trial) -> object:
        pairs = pairs_of(trial.size, trial.number * SIZE_MAX)
        connect: Callable[[str], Any] = argosy.connect if trial.is_argosy and not is_port else _connect_etcd
        async with connect(trial.server.address) as db:
            await db.batch(pairs if is_stored else ())
            with trial.timed(with_client=not is_port):
                result = await work(db, pairs)
            return result, await _scan(db, pairs)

    def case(name: str, size: int, work: Work, is_stored: bool = True) -> Case:
        return Case(name, size, lambda trial: asyncio.run(measure(work, is_stored, trial)))

    def missing() -> str:
        if is_port and not PROTOCOLS["etcd"].is_installed:
            return "the `etcd` extra is not installed; run pip install '.[etcd]' in a clone of Argosy"
        return "" if shutil.which("etcd") else "not installed: etcd; on Debian, install etcd-server"

    cases = (
        case("get", 20, gets_async),  # This comes first, because large loads slow the later gets of etcd 3.4.
        case("put", 10, puts_async, is_stored=False),
        case("put-with-ttl", 10, partial(puts_async, ttl=TTL_SECONDS), is_stored=False),
        case("compare-and-set", 10, _compare_and_set, is_stored=False),
        case("watch", 10, _watched_puts, is_stored=False),
        case("lock", 10, _locks),
        case("batch", 300, _batch, is_stored=False),
        case("scan", 300, _scan),
        case("delete-range", 300, _delete_range),
    )
    return Interface(name, "etcd", cases, missing, partial(_start_servers, is_port))


INTERFACES = (_interface("client", is_port=False), _interface("etcd", is_port=True))
