"""The helpers that test_activity.py shares with other tests."""

import pytest

from tests.argosy.gateway.postgres.backend_support import Peer
from tests.argosy.gateway.postgres.wire import query


@pytest.fixture
def peer(database):
    Peer(*database)(query("DELETE FROM t; INSERT INTO t VALUES (1, 0), (2, 0)"))
    return Peer(*database)


def counted(peer):
    return {each.query: each for each in peer.monitor.statements.listing(0).statements}
