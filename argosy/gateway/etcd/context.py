"""A call as seen by a handler that runs in a task of its own."""

from dataclasses import dataclass, field
from typing import Any, Final

import trio

from argosy.gateway.base.context import Gateway
from argosy.gateway.etcd.accounts import Account, Accounts
from argosy.gateway.etcd.cluster import Cluster
from argosy.gateway.etcd.convert import Responses
from argosy.gateway.rpc.calls import Call
from argosy.gateway.rpc.status import Code, RpcError
from argosy.node.base.coroutine import Coro
from argosy.txn.etcd.errors import as_etcd_error
from argosy.txn.protocol.errors import ArgosyError

REQUEST_BYTES_MAX: Final = 3 << 19  # etcd's default, 1.5 MiB
LARGE_READS_MAX: Final = 16  # Further calls that can return many keys wait, which bounds the responses being built.
TOO_MANY_REQUESTS: Final = "etcdserver: too many requests"


@dataclass(slots=True)
class Services:
    """The state that all calls of a gateway share. `watches` counts those of all streams.

    `long_reads` and `held_bytes` bound the work and the memory of `long_ranges`.
    """

    gateway: Gateway
    accounts: Accounts
    cluster: Cluster
    responses: Responses
    memory_scale: float = 1.0
    watches: int = 0
    held_bytes: int = 0
    long_reads: trio.Semaphore = field(default_factory=lambda: trio.Semaphore(LARGE_READS_MAX))


def as_rpc_error(error: RpcError | ArgosyError) -> RpcError:
    """Return the status for an error."""
    if isinstance(error, RpcError):
        return error
    converted = as_etcd_error(error)
    return RpcError(converted.code, converted.message)


def take_request(call: Call, message_class: Any) -> Any:
    """Return a call's next request, or None if it is not complete. Raises RpcError."""
    request = call.take_request(message_class)
    if request is not None and call.request_bytes > REQUEST_BYTES_MAX:
        raise RpcError(Code.INVALID_ARGUMENT, "etcdserver: request is too large")
    return request


class CallContext:
    """A call with ways to wait for it. `scope` is cancelled when the call finishes.

    `account` is set by `log_in`. The dispatcher ends the call if its credentials later mean something else.
    """

    def __init__(self, services: Services, call: Call, request_class: Any) -> None:
        self.services, self.call, self.responses = services, call, services.responses
        self.scope = trio.CancelScope()
        self.account: Account | None = None
        self._request_class = request_class
        self._waiting = trio.lowlevel.ParkingLot()

    def on_change(self) -> None:
        """Wake the tasks that wait for the call."""
        if self.call.is_finished:
            self.scope.cancel()
        self._waiting.unpark_all()

    async def log_in(self) -> Account:
        """Return the account of the call. Raises RpcError or ArgosyError."""
        if self.account is None:
            accounts = self.services.accounts
            self.account = accounts.identify(self.call, await accounts.logins.rules())
        return self.account

    async def run[T](self, coroutine: Coro[T]) -> T:
        """Run a coroutine with the rights of the account."""
        assert self.account is not None, "a handler must log in first"
        return await self.services.gateway.run(self.account.limit(coroutine))

    def take_request(self) -> Any:
        """Return the next request if it has arrived, and otherwise None."""
        return take_request(self.call, self._request_class)

    async def receive(self) -> Any:
        """Return the next request, or None after the last. Waits for the client to read earlier responses first."""
        await trio.lowlevel.checkpoint()
        while True:
            await self.drained()
            request = self.take_request()
            if request is not None or self.call.requests_ended:
                return request
            await self._waiting.park()

    async def drained(self) -> None:
        """Wait until the connection has taken all responses."""
        while not self.call.is_drained:
            await self._waiting.park()
