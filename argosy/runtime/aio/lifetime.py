"""Opening and closing of the async API's embedded node or connection, under either library.

Closing completes even in a task that is being cancelled. A node closes in a worker thread, because its flush and the
shrinking of its files can take seconds.
"""

import os
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, ExitStack, asynccontextmanager, closing, suppress
from dataclasses import replace
from functools import partial
from types import TracebackType

from argosy.api.asynchronous import AsyncDatabase
from argosy.node.base.errors import NodeError
from argosy.node.storage.disk.data_dir import is_deleted
from argosy.runtime.aio.host import Host
from argosy.runtime.aio.runner import TaskRunner
from argosy.runtime.embedded import make_core
from argosy.runtime.join import JoinPending, JoinRetries
from argosy.runtime.local_node import EMBEDDED_SETTINGS, LocalNode, NodeOptions
from argosy.runtime.remote import ClusterConnection
from argosy.txn.client.database import KvDatabase

# A program may keep only the database that `__aenter__` returned. The garbage collector must not close it then.
_entered: set[object] = set()


class HostedContext[T]:
    """A context manager that is bound to the event loop that enters it."""

    def __init__(
        self, find_host: Callable[[], Host], open_on: Callable[[Host], AbstractAsyncContextManager[T]]
    ) -> None:
        self._find_host = find_host
        self._open_on = open_on

    async def __aenter__(self) -> T:
        self._host, self._pid = self._find_host(), os.getpid()
        self._manager = self._open_on(self._host)
        value = await self._manager.__aenter__()
        _entered.add(self)
        return value

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool | None:
        if self._pid == os.getpid() and not self._host.is_current() and self._host.is_running():
            raise RuntimeError("the database is still in use by the event loop that opened it; close it in that loop")
        _entered.discard(self)
        return await self._manager.__aexit__(kind, error, trace)


@asynccontextmanager
async def open_node(
    options: NodeOptions, nearest: bool, operation_seconds: float, host: Host
) -> AsyncIterator[AsyncDatabase]:
    """Start an embedded node and yield its database. Raises `NodeError` at the end if the node failed unnoticed."""
    completed = False
    async with _closing_in_thread(host) as close_later:
        node = await _start_node(options, host, close_later)
        close_later(node)
        with host.block_scope() as cancel, closing(TaskRunner(node.event_loop, host, cancel)) as runner:
            async with _open_database(make_core(node, nearest, operation_seconds), runner) as database:
                yield database
            completed = True
            if is_deleted(node.path):  # The program has given up its data, so a failure has lost nothing.
                return
    if not completed:  # The node's failure has cancelled the block.
        raise runner.stop_error()
    if runner.unreported_failure is not None:
        raise runner.unreported_failure


@asynccontextmanager
async def _closing_in_thread(host: Host) -> AsyncIterator[Callable[[LocalNode | ClusterConnection], None]]:
    """Yield a function that registers a resource to be closed at the end, in a worker thread if the task can wait."""
    pid = os.getpid()
    may_await = True
    with ExitStack() as cleanup:  # It closes the resources here if no thread has taken them.

        def close_later(resource: LocalNode | ClusterConnection) -> None:
            cleanup.callback(resource.close)

        try:
            yield close_later
        except GeneratorExit:
            may_await = False
            raise
        finally:
            if may_await and pid == os.getpid() and host.is_current():
                with suppress(RuntimeError):  # The interpreter is exiting, or no thread can start.
                    await host.finish_in_thread(lambda: cleanup.pop_all().close())


async def _start_node(options: NodeOptions, host: Host, release: Callable[[LocalNode], None]) -> LocalNode:
    """Start a node in a worker thread. A thread cannot be cancelled, so each start makes only one attempt to join."""
    retries = JoinRetries(options.join_seconds)
    start = partial(LocalNode, replace(options, join_seconds=0.0), EMBEDDED_SETTINGS)
    while True:
        try:
            return await host.acquire_in_thread(start, release)
        except JoinPending as failure:
            pause = retries.pause_after(failure)
        await host.sleep(pause)


@asynccontextmanager
async def open_connection(make_connection: Callable[[], ClusterConnection], host: Host) -> AsyncIterator[AsyncDatabase]:
    """Connect to a cluster and yield its database. Raises `AddressError` or `Unavailable` on failure."""
    connection = make_connection()
    async with connected_runner(connection, host) as runner, _open_database(connection.core, runner) as database:
        yield database


@asynccontextmanager
async def open_shared(make_connection: Callable[[], ClusterConnection], host: Host) -> AsyncIterator[AsyncDatabase]:
    """Like `open_connection`, but open and close in a worker thread, because that may start or stop a node."""
    async with _closing_in_thread(host) as close_later:
        connection = await host.acquire_in_thread(make_connection, close_later)
        close_later(connection)
        async with _ready_runner(connection, host) as runner, _open_database(connection.core, runner) as database:
            yield database


@asynccontextmanager
async def _open_database(core: KvDatabase, runner: TaskRunner) -> AsyncIterator[AsyncDatabase]:
    """Yield the database, and at the end run its closing work if that is possible (`argosy/runtime/closing.py`)."""
    try:
        yield AsyncDatabase(core, runner)
    except GeneratorExit:  # A generator that is being finalized must not await.
        core.context.on_close.clear()
        raise
    finally:
        if core.context.on_close and runner.unreported_failure is None:
            with suppress(NodeError, RuntimeError):
                await runner.run(core.context.close())


@asynccontextmanager
async def connected_runner(connection: ClusterConnection, host: Host) -> AsyncIterator[TaskRunner]:
    """Yield a runner for `connection` after the cluster's first reply, and close both at the end."""
    with closing(connection):
        async with _ready_runner(connection, host) as runner:
            yield runner


@asynccontextmanager
async def _ready_runner(connection: ClusterConnection, host: Host) -> AsyncIterator[TaskRunner]:
    with closing(TaskRunner(connection, host)) as runner:
        await runner.run(connection.reach_cluster())
        yield runner
