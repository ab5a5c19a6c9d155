"""One client connection to Argosy or to etcd, behind a common interface.

Argosy is used through its asyncio API. For etcd, the messages of its v3 API are built from their field numbers.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from typing import Any, Protocol

import argosy
from argosy.api.arguments import as_span
from argosy.bench.harness.wire.grpc_client import GrpcConnection, connect_grpc, decode_fields, encode_fields
from argosy.bench.results.errors import BenchFailed

LEASE_SECONDS = 10
CONCURRENT_GRANTS = 100
ETCD_EVENT_FIELD = 11  # in a WatchResponse


class Session(Protocol):
    """The operations that the loads need. Leases and watches end with the session."""

    async def put(self, key: bytes, value: bytes) -> None:
        """Write a key."""
        ...

    async def compare_and_set(self, key: bytes, value: bytes, version: int) -> int:
        """Write a key that has this version (0: absent), and return the new one. A mismatch is an error."""
        ...

    async def watch(self, prefix: bytes) -> AsyncIterator[int]:
        """Start a watch. Returns an iterator over the number of changes in each delivery."""
        ...

    def lock(self, name: str) -> AbstractAsyncContextManager[Any]:
        """Return a context that holds a lock."""
        ...

    async def hold_leases(self, count: int) -> None:
        """Grant leases, and keep them alive."""
        ...

    def check_leases(self) -> None:
        """Raise BenchFailed if one of those leases has expired."""
        ...


Connect = Callable[[], AbstractAsyncContextManager[Session]]


class ArgosySession:
    """A connection to an Argosy cluster."""

    def __init__(self, db: argosy.AsyncDatabase, stack: AsyncExitStack) -> None:
        self._db, self._stack = db, stack
        self._leases: list[Any] = []

    async def put(self, key: bytes, value: bytes) -> None:
        """Write a key."""
        await self._db.put(key, value)

    async def compare_and_set(self, key: bytes, value: bytes, version: int) -> int:
        """Write a key that has this version, and return the new one."""
        return await self._db.put(key, value, if_version=version)

    async def watch(self, prefix: bytes) -> AsyncIterator[int]:
        """Start a watch."""
        watch = await self._stack.enter_async_context(self._db.watch(prefix=prefix))
        return (len(batch.changes) async for batch in watch)

    def lock(self, name: str) -> AbstractAsyncContextManager[Any]:
        """Return a context that holds a lock."""
        return self._db.lock(name)

    async def hold_leases(self, count: int) -> None:
        """Grant leases, which the connection keeps alive."""
        for first in range(0, count, CONCURRENT_GRANTS):
            grants = [self._db.lease(LEASE_SECONDS) for _ in range(min(CONCURRENT_GRANTS, count - first))]
            self._leases += await asyncio.gather(*grants)

    def check_leases(self) -> None:
        """Raise BenchFailed if a lease may have expired."""
        if not all(lease.remaining > 0 for lease in self._leases):
            raise BenchFailed("Argosy did not keep all leases alive")


class EtcdSession:
    """A connection to one etcd member. Locks use etcd's Lock service."""

    def __init__(self, connection: GrpcConnection, tasks: list["asyncio.Task[None]"]) -> None:
        self._connection, self._tasks = connection, tasks
        self._leases: list[int] = []
        self._expired = False

    async def _call(self, method: str, *fields: tuple[int, int | bytes]) -> dict[int, Any]:
        return dict(decode_fields(await self._connection.call(method, encode_fields(*fields))))

    async def put(self, key: bytes, value: bytes) -> None:
        """Write a key."""
        await self._call("/etcdserverpb.KV/Put", (1, key), (2, value))

    async def compare_and_set(self, key: bytes, value: bytes, version: int) -> int:
        """Write a key that has this modification revision, and return the new one."""
        compare = encode_fields((2, 2), (3, key), (6, version))
        put = encode_fields((2, encode_fields((1, key), (2, value))))
        reply = await self._call("/etcdserverpb.KV/Txn", (1, compare), (2, put))
        revision = dict(decode_fields(reply[1]))[3]
        if not reply.get(2) or not isinstance(revision, int):
            raise BenchFailed(f"etcd refused a compare-and-set of {key!r}")
        return revision

    async def watch(self, prefix: bytes) -> AsyncIterator[int]:
        """Start a watch. Its events are counted, but not decoded."""
        stream, (_, end) = self._connection.open_stream("/etcdserverpb.Watch/Watch"), as_span(b"", None, prefix)
        self._connection.send(stream, encode_fields((1, encode_fields((1, prefix), (2, end or b"\0")))))
        await stream.receive()  # the confirmation

        async def counts() -> AsyncIterator[int]:
            while True:
                yield sum(number == ETCD_EVENT_FIELD for number, _ in decode_fields(await stream.receive()))

        return counts()

    @asynccontextmanager
    async def lock(self, name: str) -> AsyncIterator[None]:
        """Hold a lock under the session's first lease."""
        if not self._leases:
            await self.hold_leases(1)
        reply = await self._call("/v3lockpb.Lock/Lock", (1, name.encode()), (2, self._leases[0]))
        yield
        await self._call("/v3lockpb.Lock/Unlock", (1, reply[2]))

    async def hold_leases(self, count: int) -> None:
        """Grant leases, and renew them three times per TTL, as etcd's own client does."""
        self._tasks.append(asyncio.create_task(self._renew()))
        for first in range(0, count, CONCURRENT_GRANTS):
            grants = [
                self._call("/etcdserverpb.Lease/LeaseGrant", (1, LEASE_SECONDS))
                for _ in range(min(CONCURRENT_GRANTS, count - first))
            ]
            self._leases += [reply[2] for reply in await asyncio.gather(*grants)]

    async def _renew(self) -> None:
        stream = self._connection.open_stream("/etcdserverpb.Lease/LeaseKeepAlive")
        while True:
            await asyncio.sleep(LEASE_SECONDS / 3)
            leases = list(self._leases)
            for lease in leases:
                self._connection.send(stream, encode_fields((1, lease)))
            for _ in leases:
                self._expired |= 3 not in dict(decode_fields(await stream.receive()))  # A TTL of 0 is left out.

    def check_leases(self) -> None:
        """Raise BenchFailed if a renewal has failed."""
        if self._expired or any(task.done() for task in self._tasks):
            raise BenchFailed("etcd did not keep all leases alive")


@asynccontextmanager
async def argosy_session(address: str) -> AsyncIterator[Session]:
    """Connect to an Argosy cluster."""
    async with argosy.connect(address) as db, AsyncExitStack() as stack:
        yield ArgosySession(db, stack)


@asynccontextmanager
async def etcd_session(address: str) -> AsyncIterator[Session]:
    """Connect to a server of etcd's API."""
    connection = await connect_grpc(address)
    tasks: list[asyncio.Task[None]] = []
    try:
        yield EtcdSession(connection, tasks)
    finally:
        for task in tasks:
            task.cancel()
        connection.close()
