"""The entry points of the async API, which choose the implementation for the running event loop."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

from argosy.api.asynchronous import AsyncDatabase
from argosy.runtime.local_node import NodeOptions
from argosy.runtime.remote import ClusterConnection


def open_async(options: NodeOptions, nearest: bool, timeout: float) -> AbstractAsyncContextManager[AsyncDatabase]:
    """Return a context manager that runs an embedded node. `timeout` limits each operation."""
    from argosy.runtime.trio_join import open_and_join

    return open_and_join(options, nearest, timeout)


def connect_async(make_connection: Callable[[], ClusterConnection]) -> AbstractAsyncContextManager[AsyncDatabase]:
    """Return a context manager that creates a connection, waits for the cluster, and closes it at the end."""
    from argosy.runtime.trio import connect_trio

    return connect_trio(make_connection)
