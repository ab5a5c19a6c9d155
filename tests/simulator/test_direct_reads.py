"""The conditions under which a node reads a key without a request. test_gets.py runs such reads under faults."""

from math import inf

import pytest

from argosy.node.base.errors import CorruptionError
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.split_finder import LoadSplitKeyFinder
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

KEY = USER_SPACE + b"k"
TIMED_KEY = SQL_SPACE + b"k"


class LoneHarness(ClusterHarness):
    def is_fully_replicated(self):
        return True


class Node:
    """A lone node, whose range has KEY and TIMED_KEY."""

    def __init__(self):
        harness = LoneHarness(nodes=1)
        harness.put(b"k", b"v")
        harness.execute(harness.admin_client.database.with_keyspace(SQL_SPACE).put(b"k", b"v"))
        self.store = harness.leader().store
        self.machine = self.store.replicas.by_group[RANGE_ID].machine
        self.store.hooks.routes.update([self.machine.descriptor])

    def read(self, key, read_ts=0):
        return self.store.try_read(self.store.now, key, read_ts)


@pytest.fixture
def node():
    return Node()


def test_get_takes_no_timestamp_and_owes_an_entry(node):
    before = node.machine.request_count
    assert (node.read(KEY), node.read(KEY + b"2")) == ((0, b"v"), (0, None))
    assert node.machine.leader_state.owed_reads.covers(KEY) and RANGE_ID in node.machine.owing_leaders
    assert node.machine.request_count == before + 2


def test_other_key_is_read_at_a_new_timestamp_below_later_writes(node):
    (earlier_ts, _), (read_ts, value) = node.read(TIMED_KEY), node.read(TIMED_KEY)
    assert value == b"v" and earlier_ts < read_ts
    assert node.machine.leader_state.choose_commit_ts(TIMED_KEY, 1, 1, 0) > read_ts


def test_snapshot_is_read_at_its_timestamp_below_later_writes(node):
    read_ts, _ = node.read(TIMED_KEY)
    assert (node.read(KEY, read_ts), node.read(KEY, 1)) == ((read_ts, b"v"), (1, None))
    assert node.machine.leader_state.choose_commit_ts(KEY, 1, 1, 0) > read_ts
    node.machine.read_floor = read_ts + 1
    assert node.read(KEY, read_ts) is None


@pytest.mark.parametrize("key", [KEY, TIMED_KEY])
def test_read_is_declined_unless_the_range_can_serve_it_at_once(node, key):
    machine = node.machine
    for owner, name, value in (
        (machine, "range_version", machine.range_version + 1),
        (machine, "end", key),
        (machine, "frozen_merge_id", 7),
        (machine, "may_have_tasks", True),
        (machine.leader_state, "in_flight", {key: (1, b"")}),
        (node.store.state, "is_cold", True),
    ):
        assert node.read(key)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(owner, name, value)
            assert node.read(key) is None, name
    assert node.store.try_read(inf, key, 0) is None, "the lease has ended"


def test_timed_read_needs_a_timestamp_above_the_safe_point(node):
    node.machine.read_floor = TIMESTAMP_MAX
    assert node.read(TIMED_KEY) is None
    node.machine.read_floor = 0
    node.store.hooks.try_timestamps = lambda count: None
    assert node.read(TIMED_KEY) is None and node.read(KEY)


def test_reads_are_sampled_for_a_split(node, monkeypatch):
    samples = []
    monkeypatch.setattr(LoadSplitKeyFinder, "record", lambda _, bounds: samples.append(bounds))
    node.machine.find_load_split_key(node.store.now)
    assert node.read(KEY) and samples == [(KEY, KEY)]


def test_damage_is_raised_and_a_bug_is_left_to_the_request(node, monkeypatch):
    def fail(*_):
        raise error

    contained = []
    monkeypatch.setattr(MvccStorage, "get", fail)
    monkeypatch.setattr("argosy.runtime.direct_reads.contain", lambda _, found: contained.append(found))
    error = CorruptionError("state", "a wrong checksum")
    with pytest.raises(CorruptionError):
        node.read(KEY)
    error = ZeroDivisionError()
    assert node.read(KEY) is None and contained == [error]
    assert not node.machine.leader_state.writes_enabled, "the timestamp cache may have lost a read"
