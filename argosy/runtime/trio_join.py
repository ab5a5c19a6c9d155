"""Startup of an embedded node under trio, which lets other tasks run between its attempts to join a cluster."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace

import trio
from trio.lowlevel import enable_ki_protection

from argosy.api.asynchronous import AsyncDatabase
from argosy.runtime.join import JoinPending, JoinRetries
from argosy.runtime.local_node import NodeOptions
from argosy.runtime.trio import open_trio


@asynccontextmanager
@enable_ki_protection
async def open_and_join(options: NodeOptions, nearest: bool, timeout: float) -> AsyncIterator[AsyncDatabase]:
    """Open a node. A node's start blocks the event loop, so each start makes only one attempt to join."""
    retries = JoinRetries(options.join_seconds)
    async with AsyncExitStack() as stack:
        while True:
            try:
                database = await stack.enter_async_context(
                    open_trio(replace(options, join_seconds=0.0), nearest, timeout)
                )
                break
            except JoinPending as failure:
                pause = retries.pause_after(failure)
            await trio.sleep(pause)
        yield database
