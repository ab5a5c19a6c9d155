"""The switch splits where it should, and notices a cluster that is not sharded."""

from collections import Counter

import pytest

from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS
from tests.sharding.layout import CATALOG, require_sharded, section_of
from tests.sharding.pool import read_pool
from tests.sharding.sharder import Sharder
from tests.sharding.writes import shard_writes
from tests.sql.support.interleavings import END_SECONDS, SimulatedConnections, steady_cluster

SETUP = "CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE); INSERT INTO t SELECT n, n FROM generate_series(1, 40) n"


def fill(cluster):
    assert SimulatedConnections(cluster).send("a", SETUP, END_SECONDS) == "INSERT 0 40"
    for key in (b"a", b"b"):
        cluster.run(cluster.core.put(key, b""))


def check_splits(ranges):
    counts = Counter(section_of(each.descriptor.start) for each in ranges)
    assert counts.pop(CATALOG) > 1
    assert counts[USER_SPACE] == 2
    assert [count for section, count in counts.items() if section.startswith(SQL_SPACE)][-2:] == [4, 4]


def test_stored_data_is_split_and_its_leaders_move():
    cluster = steady_cluster(3)
    sharder = Sharder(cluster.core.router)
    fill(cluster)
    with pytest.raises(AssertionError, match="not sharded"):
        require_sharded(cluster.run(sharder.ranges()))
    cluster.run(sharder.shard())
    cluster.advance(COOLDOWN_SECONDS)
    ranges = cluster.run(sharder.ranges())
    check_splits(ranges)
    assert {each.leader for each in ranges} == {1, 2, 3}
    moves = sharder.moves
    cluster.run(sharder.move_leaders(5))
    assert sharder.moves > moves


def test_writes_split_ahead(monkeypatch):
    cluster = steady_cluster()
    shard_writes(monkeypatch)
    fill(cluster)
    check_splits(cluster.run(Sharder(cluster.core.router).ranges()))


def test_the_files_of_the_pool_exist(pytestconfig):
    assert not [path for path in read_pool() if not (pytestconfig.rootpath / path).exists()], "update pool.txt"
