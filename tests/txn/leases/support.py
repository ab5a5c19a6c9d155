"""The helpers of the tests of leases on a simulated cluster."""

import pytest

from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import COORDINATION_SPACE


def internal_rows(db):
    """Return the rows of leases and recipes. The description of a queue outlasts its items, and is left out."""
    rows = db.runner.run(db._core.with_keyspace(COORDINATION_SPACE).scan())
    return [row for row in rows if row != (b"codec/jobs\x00queue", b"bytes")]


def range_replicas(cluster):
    nodes = [node for node in cluster._ready_cluster.cluster.nodes if node.up]
    return [each for node in nodes for group_id, each in node.store.replicas.by_group.items() if group_id]


def administer(cluster, message):
    for _ in range(40):
        reply = cluster.database.runner.run(cluster.database.router.call_pd(message, 10.0))
        if reply == Done():
            return
        cluster.run_for(0.5)
    pytest.fail(str(reply))
