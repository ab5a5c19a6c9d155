"""Samples while ranges split, leaders fail and intents stay (rules SA1 to SA4)."""

from random import Random

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.txn.client.sampling import Effort, SpanSampler, confirm_intents
from argosy.txn.requests import sample as requests
from argosy.txn.requests.write import Prewrite
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

SPAN = (USER_SPACE + b"k", USER_SPACE + b"l")
EVERYTHING = Effort(ranges=100, blocks=1_000, values=1_000, size=1 << 20)
KEYS = [b"k\x00%03d" % number for number in range(300)]


def commit(harness, writes):
    transaction = harness.admin_client.database.begin()
    transaction.write_many(writes)
    return harness.execute(transaction.commit())


def sampling(seed):
    harness = ClusterHarness(seed)
    rng = Random(seed)
    database = harness.admin_client.database
    loaded_ts = commit(harness, dict.fromkeys(KEYS, b"old"))
    changes = {key: rng.choice((key, None)) for key in rng.sample(KEYS, 200)}
    commit(harness, changes)
    expected = sorted(filter(None, (changes.get(key, b"old") for key in KEYS)))

    def check():
        for _ in range(4):
            sample = yield from SpanSampler(database, SPAN, EVERYTHING, loaded_ts).read_blocks()
            assert sorted(each.value for each in sample.values) == expected
            assert (sample.rows, sample.changes) == (len(expected), len(changes))

    def split_during_checks(key):
        yield from Gather((check(), harness.admin_operations.send_until_done(AdminSplit(USER_SPACE + key))))
        yield Sleep(0.5)

    for key in rng.sample(KEYS, 4):
        harness.execute(split_during_checks(key))
    assert harness.execute(SpanSampler(database, SPAN, EVERYTHING).read_whole(1_000)) is None, (
        "a range read beyond its end"
    )
    harness.leader().crash()
    harness.execute(check())


def sampled_intent(seed):
    harness = ClusterHarness(seed)
    database = harness.admin_client.database
    commit(harness, dict.fromkeys(KEYS[:2], b"old"))
    writer = database.begin()
    harness.execute(writer.get(KEYS[1]))
    writer.put(KEYS[1], b"new")
    harness.execute(SpanSampler(database, SPAN, EVERYTHING).read_blocks())
    assert harness.execute(writer.commit()) == writer.start_ts, "the sample has pushed a writer"
    key = USER_SPACE + KEYS[0]
    mvcc = harness.leader().store.replicas.by_group[RANGE_ID].machine.mvcc
    ts = harness.execute(database.router.get_timestamps())
    abandoned = Prewrite(bytes(16), ts, ts, ts, ((key, b"intent", False),), key, (key, key + b"missing"), False)
    harness.execute(database.router.call(key, abandoned, database.timeout))
    sample = harness.execute(SpanSampler(database, SPAN, EVERYTHING).read_whole(10))
    assert sorted(each.value for each in sample.values) == [b"intent", b"new"]
    assert mvcc.intent_and_latest(encode_key(key))[0] is not None
    harness.execute(confirm_intents(sample, database))
    assert sorted(each.value for each in sample.values) == [b"new", b"old"]


SCENARIOS = {"sampling": sampling, "sampled-intent": sampled_intent}


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario(name, monkeypatch):
    monkeypatch.setattr(requests, "BOUNDS_MAX", 5)
    SCENARIOS[name](1)


def test_requests_do_not_grow_with_the_ranges():
    harness = ClusterHarness(1)
    database = harness.admin_client.database
    commit(harness, dict.fromkeys(KEYS, b"v"))
    for key in KEYS[25::25]:
        harness.execute(harness.admin_operations.send_until_done(AdminSplit(USER_SPACE + key)))
        harness.world.run(0.5)
    sample = harness.execute(SpanSampler(database, SPAN, EVERYTHING._replace(ranges=3)).read_blocks())
    assert (sample.rows_read, sample.rows) == (75, 300)
