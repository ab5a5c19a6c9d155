"""Reads that cross many nearly empty ranges, on a simulated cluster."""

import random
from collections import Counter

import pytest

import argosy.testing
from argosy import dbapi
from argosy.node.base.config import DEFERRED_QUERIES_MAX
from argosy.node.base.coroutine import Gather, Sleep
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, Wait
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.testing.sim import builder
from argosy.testing.sim.network import LinkModel
from argosy.txn.client.interception import intercept
from argosy.txn.client.spill import writes as spilled_writes
from argosy.txn.coordinator import ending
from argosy.txn.etcd import model
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.evaluation import blocks
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.requests.count import CountRequest
from argosy.txn.requests.versioned import ProbeScan
from tests.simulator.workloads.sql.connections import Gateways, query

ROUND_TRIP = 0.01
KEYS = [b"k%02d" % number for number in range(40)]


class Sharded:
    def __init__(self, cluster):
        self.cluster, self.db = cluster, cluster.database
        self.core, self.run = cluster._ready_cluster.core, cluster.database._runner.run

    def split(self, keys):
        self.run(self._split(keys))
        self.cluster.run_for(5)

    def _split(self, keys):
        if keys:
            middle = len(keys) // 2
            while (yield from self.core.router.call_pd(AdminSplit(keys[middle]), 10)) != Done():
                yield Sleep(0.2)
            yield Gather((self._split(keys[:middle]), self._split(keys[middle + 1 :])))

    def trips(self, coroutine):
        started = self.cluster.now
        return self.run(coroutine), (self.cluster.now - started) / ROUND_TRIP


@pytest.fixture
def unsplit(monkeypatch):
    monkeypatch.setattr(builder, "random_link_model", lambda _: LinkModel("even", (ROUND_TRIP / 2,) * 2, 0.01, 0, 0, 1))
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        yield Sharded(cluster)


@pytest.fixture
def sharded(unsplit):
    unsplit.split([b"\x10" + key for key in KEYS])
    assert unsplit.db.count() == 0
    return unsplit


@pytest.mark.parametrize("reverse", [False, True])
def test_a_poll_crosses_empty_ranges_in_few_round_trips(sharded, reverse):
    key = KEYS[0 if reverse else -1]
    sharded.db.put(key, b"job")
    rows, trips = sharded.trips(sharded.core.begin().scan(limit=1, reverse=reverse))
    assert rows == [(key, b"job")] and trips < 8


def test_scans_agree_with_a_dict(sharded):
    rng = random.Random(1)
    stored = {
        key + b"%03d" % number: bytes(rng.choice((1, 1, 1, 1, 5_000)) if count < 9 else 1)
        for key in KEYS
        for count in [rng.choice((0, 0, 0, 1, 1, 2, 3, 130))]
        for number in range(count)
    }
    sharded.db.batch(list(stored.items()))
    for _ in range(40):
        transaction = sharded.core.begin()
        writes = {key + b"000": rng.choice((None, b"own")) for key in rng.sample(KEYS, rng.choice((0, 10)))}
        transaction.write_many(writes)
        start, end = sorted(rng.sample(KEYS, 2))
        limit, reverse = rng.choice((None, 1, 3, 10, 200)), rng.random() < 0.5
        rows = sorted((row for row in (stored | writes).items() if row[1] and start <= row[0] < end), reverse=reverse)
        assert sharded.run(transaction.scan(start, end, limit, reverse)) == rows[:limit]
        assert sharded.run(transaction.count(start, end)) == len(rows)


@pytest.mark.parametrize("outcome", [Wait("never", None, 30.0), Answer(Refused("broken"))], ids=["hung", "failed"])
def test_ranges_beyond_the_limit_neither_delay_a_scan_nor_join_its_read_set(sharded, monkeypatch, outcome):
    sharded.db.batch([(b"k10", b"a"), (b"k11", b"b"), (b"k11a", b"c")])
    sharded.cluster.run_for(1)
    read, beyond = RangeStateMachine.read, []

    def read_up_to_the_limit(machine, request, now):
        if machine.start > b"\x10k11" and type(request.message) is ProbeScan:
            beyond.append(machine.start)
            return outcome
        return read(machine, request, now)

    monkeypatch.setattr(RangeStateMachine, "read", read_up_to_the_limit)
    transaction = sharded.core.begin()
    rows, trips = sharded.trips(transaction.scan(limit=2))
    assert rows == [(b"k10", b"a"), (b"k11", b"b")] and trips < 7 and beyond
    assert max(end for _, end in transaction.state.reads.spans) == b"\x10k11\x00"


def test_a_poll_fetches_no_large_value_beyond_its_limit(sharded, monkeypatch):
    sharded.db.batch([(key, bytes(20_000)) for key in KEYS[10:]])
    read, sent = RangeStateMachine.read, []

    def recording_read(machine, request, now):
        outcome = read(machine, request, now)
        sent.extend(key for key, _ in getattr(getattr(outcome, "reply", None), "rows", ()))
        return outcome

    monkeypatch.setattr(RangeStateMachine, "read", recording_read)
    assert list(sharded.db.scan(limit=1)) == [(b"k10", bytes(20_000))]
    sharded.cluster.run_for(1)
    assert [key for key in sent if key.startswith(b"\x10")] == [b"\x10k10"]


def test_polls_are_no_load_on_the_empty_ranges_that_they_pass(sharded, monkeypatch):
    sharded.db.put(b"k20", bytes(5_000))
    read, loaded = RangeStateMachine.read, set()

    def recording_read(machine, request, now):
        before = machine.request_count, machine.keys_read
        outcome = read(machine, request, now)
        if (machine.request_count, machine.keys_read) != before and machine.end <= b"\x10k39":
            loaded.add(machine.start)
        return outcome

    monkeypatch.setattr(RangeStateMachine, "read", recording_read)
    assert len(list(sharded.db.scan(b"k00", b"k39", limit=1))) == 1
    assert loaded == {b"\x10k20"}


def test_a_count_of_large_ranges_leaves_room_in_the_queue_of_a_node(sharded, monkeypatch):
    monkeypatch.setattr(blocks, "SCAN_ROWS_MAX", 1)
    sharded.db.batch([(key + b"%d" % number, b"v") for key in KEYS for number in range(4)])
    sharded.cluster.run_for(1)
    requests_by_trip = Counter()

    def note(send):
        requests_by_trip[sharded.cluster.now // ROUND_TRIP] += 1
        return send

    assert sharded.run(intercept(sharded.core.count(), note)) == 4 * len(KEYS)
    assert 1 < max(requests_by_trip.values()) < DEFERRED_QUERIES_MAX
    assert max(requests_by_trip) - min(requests_by_trip) < 2 * len(KEYS)


def test_a_count_ends_soon_after_a_range_has_failed(sharded, monkeypatch):
    monkeypatch.setattr(blocks, "SCAN_ROWS_MAX", 1)
    sharded.db.batch([(key + b"%d" % number, b"v") for key in KEYS for number in range(4)])
    read, asked = CountRequest.read, []

    def fail_in_one_range(query, machine, request, now):
        asked.append(query)
        return Answer(BelowSafePoint(1)) if machine.start == b"\x10k01" else read(query, machine, request, now)

    monkeypatch.setattr(CountRequest, "read", fail_in_one_range)
    started = sharded.cluster.now
    with pytest.raises(argosy.Aborted):
        sharded.run(sharded.core.begin().count())
    assert len(asked) < len(KEYS) and sharded.cluster.now - started < 1


def test_a_list_of_etcd_overlaps_its_ranges(unsplit):
    etcd = EtcdStore(unsplit.core)
    unsplit.run(etcd.txn(model.TxnRequest([], [model.PutRequest(key, b"v") for key in KEYS], [])))
    requests = [model.RangeRequest(b"k", b"l", limit, keys_only=limit % 2 == 1) for limit in (0, 25, 40, 500)]
    expected = [unsplit.run(etcd.range(each)) for each in requests]
    unsplit.split([b"\x40" + key for key in KEYS])
    unsplit.run(etcd.range(requests[0]))
    for request, whole in zip(requests, expected, strict=True):
        reply, trips = unsplit.trips(etcd.range(request))
        assert (reply.kvs, reply.more, reply.count) == (whole.kvs, whole.more, whole.count) and trips < 10


def test_statements_overlap_their_ranges(unsplit):
    session = Gateways().connect(unsplit.core, {}, False)

    def sql(text):
        return unsplit.trips(query(session, text))

    sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT g, g FROM generate_series(1, 40) g")
    rows = unsplit.run(unsplit.core.with_keyspace(b"\x20").scan(b"\x21"))
    unsplit.split([b"\x20" + key for key, _ in rows[-40:]])
    assert sql("SELECT sum(n) FROM t")[0] == [(820,)]
    assert sql("CREATE INDEX ON t (n)")[1] < 40
    sql("DELETE FROM t WHERE id < 38")
    sql("ANALYZE t")
    rows, trips = sql("SELECT id FROM t WHERE n % 2 = 1 ORDER BY id LIMIT 1")
    assert rows == [(39,)] and trips < 12


def test_probe_returns_no_part_of_a_value_whose_intent_has_a_long_primary(sharded, monkeypatch):
    monkeypatch.setattr(ending, "HOLD_SECONDS", 10.0)
    rows = [(b"a" * 1_000, b"1"), (KEYS[30], b"v" * 9_000)]
    with sharded.db.transaction() as tx:
        for key, value in rows:
            tx.put(key, value)
    assert list(sharded.db.scan()) == rows


def test_writes_that_a_query_does_not_see_hide_no_row_of_a_probe(unsplit, monkeypatch):
    monkeypatch.setattr(spilled_writes, "BLOCK_KEYS", 1)
    connection = dbapi.connect(unsplit.db)
    sql = connection.execute
    sql("CREATE TABLE t (id int PRIMARY KEY, n int)")
    sql("INSERT INTO t SELECT 100 * g, 1 FROM generate_series(1, 20) g")
    connection.commit()
    rows = unsplit.run(unsplit.core.with_keyspace(b"\x20").scan(b"\x21"))
    unsplit.split([b"\x20" + key for key, _ in rows[-20:]])
    sql("DELETE FROM t")
    sql("INSERT INTO t VALUES (1, 1), (1999, 1)")
    connection.commit()
    sql("INSERT INTO t VALUES (0, 1)")
    cursor = sql("SELECT id FROM t WHERE n % 2 = 1")
    sql("INSERT INTO t SELECT g, 1 FROM generate_series(1900, 1950) g")
    assert cursor.fetchall() == [(0,), (1,), (1999,)]
    connection.close()
