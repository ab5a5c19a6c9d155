"""The entry points of the async API, which choose the implementation for the running event loop."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from functools import partial

from argosy.api.asynchronous import AsyncDatabase
from argosy.runtime.aio.host import Host, running_library
from argosy.runtime.aio.lifetime import HostedContext, open_connection, open_node, open_shared
from argosy.runtime.local_node import NodeOptions
from argosy.runtime.remote import ClusterConnection
lazy from argosy.runtime.aio.asyncio import AsyncioHost
lazy from argosy.runtime.aio.trio import TrioHost


def open_async(options: NodeOptions, nearest: bool, timeout: float) -> AbstractAsyncContextManager[AsyncDatabase]:
    """Return a context manager that runs an embedded node. `timeout` limits each operation."""
    return HostedContext(current_host, partial(open_node, options, nearest, timeout))


def connect_async(
    make_connection: Callable[[], ClusterConnection], shared: bool = False
) -> AbstractAsyncContextManager[AsyncDatabase]:
    """Return a context manager that creates a connection, waits for the cluster, and closes it at the end."""
    return HostedContext(current_host, partial(open_shared if shared else open_connection, make_connection))


def current_host() -> Host:
    """Return the event loop of the calling task, importing only its library. Raises RuntimeError outside a task."""
    library = running_library()
    if library == "trio":
        return TrioHost()
    if library == "asyncio":
        return AsyncioHost()
    raise RuntimeError(
        "`async with` needs a running asyncio or trio event loop; start one with asyncio.run or trio.run, or open the "
        "database using `with` to get the synchronous API"
    )
