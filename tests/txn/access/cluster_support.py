"""The helpers that test_cluster.py shares with other tests."""

import pytest

import argosy
import argosy.dbapi
import argosy.testing
from tests.txn.access.support import RULES, change


@pytest.fixture
def cluster(calm_network):
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        change(opened, lambda _: RULES)
        yield opened
