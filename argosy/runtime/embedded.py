"""A node inside the caller's process: the calls of `argosy.open` become flows on the node's own host.

Owns the plain form, which runs such a flow in the calling thread. Does not own the form for trio (argosy/runtime/trio.py), the
node's start (argosy/runtime/local_node.py) nor the turns (node/drivers/). Read next: argosy/runtime/local_node.py.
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
from argosy.runtime.local_node import LocalNode, NodeOptions
from argosy.txn.client.database import KvDatabase as Core


def make_core(node: LocalNode, nearest: bool) -> Core:
    """The operations, by the node's own routes; nothing is nearer than itself."""
    routes, local_id = node.store.hooks.routes, node.identity.node
    assert isinstance(routes, RangeCache), "a node's routes are its directory"
    router = Router(routes, random.Random(os.urandom(16)).random, node.event_loop.clock.now)
    router.nearest_node = lambda nodes: local_id if local_id in nodes else 0
    return Core(router, nearest=nearest)


@contextmanager
def open_blocking(options: NodeOptions, nearest: bool = False) -> Iterator[Database]:
    """The plain form."""
    node = LocalNode(options, NodeSettings())
    driver = BlockingDriver(node.event_loop)
    try:
        driver.start()
        yield Database(make_core(node, nearest), driver)
    finally:
        driver.close(node.close)
