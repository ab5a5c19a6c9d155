"""The synchronous API over an embedded node.

There is no background thread for the event loop. A calling thread starts its operation as a coroutine on the node's own
store, and runs the loop until that coroutine ends.
"""

import os
import random
from collections.abc import Iterator
from contextlib import contextmanager

from argosy.api.sync import Database
from argosy.node.base.config import NodeSettings
from argosy.node.drivers.blocking import BlockingDriver
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import Router
from argosy.runtime.closing import open_database
from argosy.runtime.local_node import LocalNode, NodeOptions
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS


def make_core(node: LocalNode, nearest: bool, timeout: float = OPERATION_TIMEOUT_SECONDS) -> KvDatabase:
    """Return a `KvDatabase` that shares the node's range cache and treats the node's replicas as the nearest."""
    routes, local_id = node.store.hooks.routes, node.identity.node
    assert isinstance(routes, RangeCache), "a node's route table must be a RangeCache"
    router = Router(routes, random.Random(os.urandom(16)).random, node.event_loop.clock.now)
    router.cluster, router.local_node = node.identity.cluster, local_id
    router.nearest_node = lambda nodes: local_id if local_id in nodes else 0
    return KvDatabase(router, timeout=timeout, nearest=nearest)


@contextmanager
def open_blocking(options: NodeOptions, nearest: bool, timeout: float) -> Iterator[Database]:
    """Start an embedded node and yield its `Database`. The node stops at the end of the block."""
    node = LocalNode(options, NodeSettings())
    driver = BlockingDriver(node.event_loop)
    try:
        driver.start()
        with open_database(make_core(node, nearest, timeout), driver) as database:
            yield database
    finally:
        driver.close(node.close)
