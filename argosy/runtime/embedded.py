"""The synchronous API over an embedded node.

There is no background thread for the event loop. A calling thread starts its operation as a coroutine on the node's own
store, and runs the loop until that coroutine ends.
"""

import os
import random
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial

import argosy.runtime.wiring  # noqa: F401  (there is no writer process with whose start this could overlap)
from argosy.api.sync import Database
from argosy.node.base.coroutine import Coro
from argosy.node.drivers.blocking import BlockingDriver
from argosy.ranges.base.locality import locality_of
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import Background, Router
from argosy.runtime.closing import open_database
from argosy.runtime.housekeeping import finish_commits, local_catalog
from argosy.runtime.local_node import EMBEDDED_SETTINGS, LocalNode, NodeOptions
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS
lazy from argosy.runtime.read_only import without_writes


def make_core(node: LocalNode, nearest: bool, timeout: float = OPERATION_TIMEOUT_SECONDS) -> KvDatabase:
    """Return a `KvDatabase` that shares the node's range cache and is in the node's locality."""
    routes, local_id = node.store.hooks.routes, node.identity.node
    assert isinstance(routes, RangeCache), "a node's route table must be a RangeCache"
    router = Router(routes, random.Random(os.urandom(16)).random, node.event_loop.clock.now)
    router.cluster, router.local_node = node.identity.cluster, local_id
    router.answered_at = node.store.coroutines.answered_at
    locality = locality_of(node.identity.labels)

    def nearest_node(nodes: Sequence[int]) -> int:
        if local_id in nodes:
            return local_id
        connected = node.store.outbox.connection_by_node
        return next((each for each in routes.closest(nodes, locality) if each in connected), 0)

    def start_in_background(task: Coro[None]) -> None:
        if node.event_loop.stop_reason is None:
            wrap = node.event_loop.wrap_call
            node.store.start_task(task if wrap is None else wrap(task))
            node.event_loop.transport.wake()

    router.nearest_node = nearest_node
    router.background = Background(router.now, start_in_background)
    core = KvDatabase(router, timeout=timeout, nearest=nearest)
    core.context.on_close += [node.housekeeping.finish, partial(finish_commits, node.store)]
    if node.read_only:
        leader_state = local_catalog(node.store).leader_state
        assert leader_state is not None, "a read-only node must lead the placement driver"
        core.context.read_only_ts = leader_state.window.inherited_ts
        node.event_loop.wrap_call = without_writes
    return core


@contextmanager
def open_blocking(options: NodeOptions, nearest: bool, timeout: float) -> Iterator[Database]:
    """Start an embedded node and yield its `Database`. The node stops at the end of the block."""
    with run_blocking(LocalNode(options, EMBEDDED_SETTINGS), nearest, timeout) as database:
        yield database


@contextmanager
def run_blocking(node: LocalNode, nearest: bool, timeout: float) -> Iterator[Database]:
    """Run a new node and yield its `Database`. The node stops at the end of the block."""
    driver = BlockingDriver(node.event_loop)
    try:
        driver.start()
        with open_database(make_core(node, nearest, timeout), driver) as database:
            yield database
    finally:
        driver.close(node.close)
