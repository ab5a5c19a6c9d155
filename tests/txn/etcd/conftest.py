"""A simulated node whose etcd keys lie in three ranges, apart from the records of their leases."""

import pytest

import argosy.testing
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import ETCD_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.requests.gc import RaiseSafePoint


@pytest.fixture
def split_keys():
    return b"", b"c", b"m"


@pytest.fixture
def cluster(calm_network, split_keys):
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as opened:
        database = opened.database
        for key in split_keys:
            while database.runner.run(database.router.call_pd(AdminSplit(ETCD_SPACE + key), 10.0)) != Done():
                opened.run_for(0.5)
        yield opened


@pytest.fixture
def run(cluster):
    return cluster.database.runner.run


@pytest.fixture
def store(cluster):
    return EtcdStore(cluster.database._core)


@pytest.fixture
def raise_safe_point(run, store, split_keys):
    """Return a function that makes the history so far unreadable, in all ranges of etcd keys."""

    def raise_to_now():
        router = store.database.router
        timestamp = run(router.get_timestamps())
        for key in split_keys:
            run(router.call(ETCD_SPACE + key, RaiseSafePoint(timestamp), 10.0))

    return raise_to_now
