"""Leases with a time to live in the sync and async APIs, and the calls on the TTL of a key."""

from collections.abc import Generator
from contextlib import suppress
from functools import partial
from types import TracebackType
from typing import Any, NoReturn, Self

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.api.blocking import blocking, finish
from argosy.api.runners import AsyncRunner
from argosy.node.base.clock import Duration
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import NodeError
from argosy.txn.client.database import KvDatabase, WriteRows
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import Lifetime, commit_expiring, put_expiring
from argosy.txn.leases.client import LeaseInfo as LeaseInfo
from argosy.txn.leases.client import lease_client as lease_client
from argosy.txn.leases.keeping import (
    add_keeping,
    buffer_keeping,
    put_keeping,
    remaining_time,
    set_lifetime,
    set_lifetime_last,
)
from argosy.txn.leases.records import check_key_ttl, check_lease_id, check_ttl
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import BadInput, BadType, Unavailable

# The end of a block ignores these failures of its revocation. Nothing renews the lease any more, so it expires.
REVOKE_FAILURES = (Unavailable, NodeError)


class LeaseBase:
    """The attributes that `Lease` and `AsyncLease` share. Reading them never waits."""

    def __init__(self, core: KvLease, database: KvDatabase) -> None:
        self.core = core
        self._database = database

    @property
    def id(self) -> int:
        """The number that identifies the lease in the cluster. Any client can pass it as `lease` to `put`."""
        return self.core.id

    @property
    def ttl(self) -> float:
        """The seconds for which the lease lives after each renewal."""
        return self.core.ttl

    @property
    def remaining(self) -> float:
        """The seconds from now for which the lease is certain not to expire. It can still be revoked.

        0 means that it may have expired. The value rises again if a later renewal succeeds.
        """
        return self.core.remaining()

    @property
    def expired(self) -> bool:
        """Whether the lease is known to have ended for good. While the cluster is unreachable, that is not known."""
        return self.core.expired

    def __repr__(self) -> str:
        state = "expired" if self.expired else f"remaining={self.remaining:.1f}"
        return f"<{type(self).__name__} {self.id} ttl={self.ttl:g} {state}>"

    def __reduce__(self) -> NoReturn:
        raise TypeError("a lease cannot be copied or sent to another process; pass its id instead")


class AsyncLease(LeaseBase):
    """A lease from `AsyncDatabase.lease`. As a context manager, it is revoked at the end of the block."""

    def __init__(self, core: KvLease, database: KvDatabase, runner: AsyncRunner) -> None:
        super().__init__(core, database)
        self._runner = runner

    async def keep_alive(self) -> None:
        """Renew the lease now, for a full TTL. Raises `LeaseExpired` if it has ended."""
        await self._runner.run(self.core.keep_alive())

    async def revoke(self) -> None:
        """End the lease, and return once its keys are deleted. If the task is cancelled, that goes on without it."""
        try:
            await self._runner.run(self.core.revoke())
        except BaseException as error:
            if not isinstance(error, Exception):
                self._runner.spawn(self.core.revoke())
            raise

    async def keys(self) -> list[bytes]:
        """Return the keys that are attached to the lease, in key order."""
        range_keys = await self._runner.run(lease_client(self._database).keys(self.id))
        return [key[1:] for key in range_keys if key[:1] == self._database.keyspace.prefix]

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        with suppress(*REVOKE_FAILURES):
            await self.revoke()


class Lease(LeaseBase):
    """A lease from `Database.lease`. As a context manager, it is revoked at the end of the block."""

    def __init__(self, twin: AsyncLease) -> None:
        super().__init__(twin.core, twin._database)
        self._twin = twin

    keep_alive = blocking(AsyncLease.keep_alive)
    keys = blocking(AsyncLease.keys)

    def revoke(self) -> None:
        """End the lease, and return once its keys are deleted. Revoking it again does nothing."""
        finish(self._twin._runner.run(self.core.revoke()))  # Unlike a cancellation, Ctrl-C must not start it again.

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        with suppress(*REVOKE_FAILURES):
            self.revoke()


class PendingLease:
    """The result of `AsyncDatabase.lease`, which grants the lease when it is awaited or entered with `async with`."""

    def __init__(self, database: KvDatabase, runner: AsyncRunner, ttl: Duration, keep_alive: bool) -> None:
        self._database, self._runner = database, runner
        self._ttl, self._keep_alive = check_ttl(ttl), keep_alive
        self._entered: list[AsyncLease] = []

    async def _grant(self) -> AsyncLease:
        core = await self._runner.run(lease_client(self._database).grant(self._ttl, self._keep_alive))
        return AsyncLease(core, self._database, self._runner)

    def __await__(self) -> Generator[Any, None, AsyncLease]:
        return self._grant().__await__()

    async def __aenter__(self) -> AsyncLease:
        lease = await self._grant()
        self._entered.append(lease)
        return lease

    async def __aexit__(self, *_: object) -> None:
        await self._entered.pop().__aexit__()


def lease_id_of(lease: LeaseBase | int) -> int:
    """Return the id of a lease that is given as an object or as its id. Raises BadInput."""
    if isinstance(lease, PendingLease):
        raise BadType("the lease has not been granted yet; write `await db.lease(...)` or `async with db.lease(...)`")
    return lease.id if isinstance(lease, (LeaseBase, LeaseInfo)) else check_lease_id(lease)


def _lifetime(lease: LeaseBase | int | None, ttl: Duration | None) -> Lifetime:
    if lease is None:
        return Lifetime(ttl=0.0 if ttl is None else check_key_ttl(ttl))
    if ttl is not None:
        raise BadInput("a put takes either `lease` or `ttl`, not both")
    return Lifetime(lease_id_of(lease))


def buffer_put(
    transaction: KvTransaction, key: BytesOrStr, value: BytesOrStr, lease: LeaseBase | int | None, ttl: Duration | None
) -> None:
    """Buffer a transaction's put with a lease or a TTL."""
    put_expiring(transaction, as_bytes(key), as_bytes(value), *_lifetime(lease, ttl))


def commit_put(
    database: KvDatabase,
    key: BytesOrStr,
    value: BytesOrStr,
    lease: LeaseBase | int | None,
    ttl: Duration | None,
    if_version: int | None,
    keep_ttl: bool,
) -> Coro[int]:
    """Return the coroutine of a database's put that sets or keeps a lease or a TTL."""
    if keep_ttl:
        return put_keeping(database, as_bytes(key), as_bytes(value), _lifetime(lease, ttl), if_version)
    return commit_expiring(database, as_bytes(key), as_bytes(value), *_lifetime(lease, ttl), if_version)


def commit_add(
    database: KvDatabase, key: BytesOrStr, amount: int, minimum: int | None, maximum: int | None, ttl: Duration | None
) -> Coro[int]:
    """Return the coroutine of an add that keeps the counter's TTL, or gives a new counter this one."""
    return add_keeping(database, as_bytes(key), amount, _lifetime(None, ttl), minimum, maximum)


def batch_writer(ttl: Duration | None) -> WriteRows | None:
    """Return the body of a batch's transactions, or None for plain puts. Raises BadInput."""
    return None if ttl is None else partial(_put_all_expiring, check_key_ttl(ttl))


def _put_all_expiring(ttl: float, rows: dict[bytes, bytes], transaction: KvTransaction) -> Coro[None]:
    yield from ()
    for key, value in rows.items():
        put_expiring(transaction, key, value, ttl=ttl)


def keep_put(
    transaction: KvTransaction, key: bytes, value: bytes, lease: LeaseBase | int | None, ttl: Duration | None
) -> Coro[None]:
    """Return the coroutine of a transaction's put that keeps the key's TTL or lease, or gives a new key this one."""
    return buffer_keeping(transaction, key, value, _lifetime(lease, ttl))


def read_ttl(reader: KvDatabase | KvTransaction, key: BytesOrStr) -> Coro[float | None]:
    """Return the coroutine of `ttl`."""
    body = partial(remaining_time, key=as_bytes(key))
    return reader.run(body) if isinstance(reader, KvDatabase) else body(reader)


def set_ttl(reader: KvDatabase | KvTransaction, key: BytesOrStr, ttl: Duration) -> Coro[bool]:
    """Return the coroutine of `expire`."""
    return _set_lifetime(reader, as_bytes(key), Lifetime(ttl=check_key_ttl(ttl)))


def remove_ttl(reader: KvDatabase | KvTransaction, key: BytesOrStr) -> Coro[bool]:
    """Return the coroutine of `persist`."""
    return _set_lifetime(reader, as_bytes(key), Lifetime())


def _set_lifetime(reader: KvDatabase | KvTransaction, key: bytes, lifetime: Lifetime) -> Coro[bool]:
    if isinstance(reader, KvDatabase):
        return reader.run(partial(set_lifetime_last, key=key, lifetime=lifetime))
    return set_lifetime(reader, key, lifetime)
