"""Helpers for tests of the recipes, which run on a simulated cluster with a virtual clock."""

import functools
import inspect

import argosy.testing
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.txn.recipes.names import kind_prefix


def simulated(test):
    """Run an async test on one simulated node. Its first two parameters get the cluster and its database."""

    @functools.wraps(test)
    def run(**fixtures):
        argosy.testing.run(lambda cluster: test(cluster, cluster.database, **fixtures), nodes=1)

    del run.__wrapped__
    run.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[2:])
    return run


def scan_entries(db, kind):
    """Return the coroutine that reads the stored rows of one kind of recipe."""
    prefix = kind_prefix(kind)
    return db._core.with_keyspace(COORDINATION_SPACE).scan(prefix, after_prefix(prefix))


async def entries(db, kind="lock"):
    return await db._runner.run(scan_entries(db, kind))


def cut_off(cluster):
    cluster.partition({"client"}, {1})
