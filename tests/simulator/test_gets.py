"""Gets without a timestamp, under faults and without the placement driver (rules R7 and R8)."""

from collections import Counter
from unittest.mock import patch

import pytest

import argosy
import argosy.testing
from argosy.bench.scenarios.planes.outages import move_range_apart
from argosy.node.base.coroutine import Sleep
from argosy.node.raftstore.dispatcher import Dispatcher
from argosy.ranges.base.config import OWED_KEYS_MAX
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state import owed_reads
from argosy.testing.workloads.base import Workload
from argosy.txn.evaluation.sorted_writes import SORTED_WRITES_MIN
from argosy.txn.protocol.replies import PrewriteResponse, ReadResponse
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.read import ReadRequest
from argosy.txn.requests.write import Prewrite
from tests.simulator.runner.simulation import Simulation


class GetWorkload(Workload):
    """Gets race with puts, and with blind transactions that commit at old timestamps. The MVCC model checks them."""

    name = "gets"
    concurrency = 3

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        self.keys = [b"k%d" % number for number in range(6)]

    def step(self, client, database):
        key, pair = self.rng.choice(self.keys), self.rng.sample(self.keys, 2)
        operations = (
            database.get(key),
            database.get_versioned(key),
            database.get_many(pair),
            database.put(key, b"%d" % self.next_unique_id()),
            self._write_late(database, pair[: self.rng.randint(1, 2)]),
            self._write_late(database, [key, *[b"k-%d" % each for each in range(SORTED_WRITES_MIN)]]),
        )
        yield from self.run_operation(client, self.rng.choices(operations, (12, 3, 3, 3, 2, 1))[0])

    def finish(self, database):
        yield from self.retry_until_ok(lambda: database.get_many(self.keys))

    def check(self):
        pass

    def _write_late(self, database, keys):
        transaction = database.begin()
        yield from transaction.state.ensure_start_ts()
        yield Sleep(self.rng.uniform(0, 0.3))
        transaction.write_many(dict.fromkeys(keys, b"%d" % self.next_unique_id()))
        yield from transaction.commit()


class SnapshotWorkload(GetWorkload):
    """Some clients also read several keys from one snapshot."""

    def step(self, client, database):
        if self.rng.random() < 0.7:
            return super().step(client, database)
        return self.run_operation(client, self._read_slowly(database.begin()))

    def _read_slowly(self, transaction):
        for key in self.rng.sample(self.keys, 3):
            yield from transaction.get(key)
            yield Sleep(self.rng.uniform(0, 0.1))


def run_gets(seed, workload=GetWorkload):
    """Run the workload for one seed, most with a tiny set or short diversions. The planted bugs use this too."""
    limits = {"OWED_KEYS_MAX": (1, OWED_KEYS_MAX)[seed % 2], "GETS_DIVERTED_SECONDS": (1e-4, 1e-4, 0.25)[seed % 3]}
    with patch.multiple(owed_reads, **limits):
        return Simulation(seed, workload, 8.0).run()


@pytest.mark.long
def test_gets_agree_with_real_time_under_faults():
    totals = Counter()
    for seed in range(3):
        simulation = run_gets(seed)
        totals.update(simulation.totals(), untimed=simulation.cluster.safety.mvcc_model.gets.count)
    assert totals["untimed"] > 100 and totals["faults"]


def run_direct_reads(seed):
    """Run the workload while the nodes answer all the reads of one key that they can as an embedded node would."""
    dispatch, served = Dispatcher.dispatch_to_replica, Counter()

    def dispatch_directly(dispatcher, request):
        store, message = dispatcher._store, request.message
        replica = store.replicas.by_group.get(request.group_id)
        is_single = type(message) is GetRequest and len(message.keys) == 1 and not (message.is_versioned or request.ts)
        read_ts = message.read_ts if type(message) is ReadRequest and len(message.keys) == 1 else 0
        if (is_single or read_ts) and replica is not None and replica.machine is not None:
            store.hooks.routes.update([replica.machine.descriptor])
            descriptor = store.hooks.routes.find(message.keys[0])
            if descriptor is not None and descriptor.group_id == request.group_id:
                read = store.try_read(store.now, message.keys[0], read_ts)
                served["declined" if read is None else "snapshot" if read_ts else "get"] += 1
                if read is not None:
                    return store.reply(request, ReadResponse(read[0], (read[1],)))
        return dispatch(dispatcher, request)

    with patch.object(Dispatcher, "dispatch_to_replica", dispatch_directly):
        run_gets(seed, SnapshotWorkload)
    return served


@pytest.mark.long
def test_direct_reads_agree_with_real_time_under_faults():
    served = sum(map(run_direct_reads, range(3)), Counter())
    assert served["get"] > 100 and served["snapshot"] > 100 and served["declined"] > 10


@pytest.fixture
def cluster():
    """Return a cluster whose only range shares no node with the placement driver."""
    with argosy.testing.cluster(nodes=6, seed=1, network="random") as cluster:
        db = cluster.database
        db.runner.run(move_range_apart(db._core, set(cluster.nodes)))
        yield cluster


def stop_placement_driver(cluster):
    members = list(cluster.database.router.range_cache.pd_nodes)[:2]
    for node in members:
        cluster.crash(node)
    cluster.run_for(2)
    return members


def test_gets_outlast_the_placement_driver_a_stranded_writer_and_their_leader(cluster, monkeypatch):
    monkeypatch.setattr(owed_reads, "OWED_KEYS_MAX", 100)
    db = cluster.database
    version = db.put("a", "old")
    with pytest.raises((argosy.Unavailable, argosy.OutcomeUnknown, argosy.Aborted)), db.transaction() as transaction:
        transaction["a"] = transaction["a"] + b"er"
        members = stop_placement_driver(cluster)
        assert db.get("a") == b"old"
    for minute in range(5):
        others = [f"{minute}/{each}" for each in range(100)]
        assert db.get_many([*others, "a"]) == [None] * len(others) + [b"old"]
        assert db.get_versioned("a") == (b"old", version)
        if minute == 2:
            cluster.crash(cluster.leader("a"))
        cluster.run_for(60)
    for node in members:
        cluster.restart(node)
    cluster.run_for(12)
    db["a"] = "new"
    assert db.get("a") == b"new"


def test_earlier_gets_and_those_of_other_keys_abort_no_transaction(cluster):
    db = cluster.database
    cluster.split("m")
    assert db.get("m5 report") is None
    cluster.run_for(2)
    with db.transaction() as transaction:
        assert transaction.get("changing") is None
        db["changing"] = "new"
        db.get_many([f"m{each}" for each in range(2_000)])
        transaction["m5 report"] = "written"
    assert db.get("m5 report") == b"written"


def test_gets_alone_take_no_timestamps(cluster):
    db = cluster.database
    before = db.put("a", "value")
    for number in range(300):
        assert db.get(f"key {number}") is None
    assert (db.put("a", "value") - before) // TIMESTAMP_STEP <= 5  # The put and the background tasks take a few.


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(("write_set", "expected"), [([b"a"], b"new"), ([b"a", b"never written"], None)])
def test_new_leader_resolves_an_intent_for_a_get_without_the_placement_driver(cluster, write_set, expected):
    db, keys = cluster.database, tuple(USER_SPACE + each for each in write_set)
    start_ts = db.runner.run(db.router.get_timestamps())
    prewrite = Prewrite(b"t" * 16, start_ts, start_ts, start_ts, ((keys[0], b"new", False),), keys[0], keys, True)
    assert type(db.runner.run(db.router.call(keys[0], prewrite, 5.0)).reply) is PrewriteResponse
    stop_placement_driver(cluster)
    cluster.crash(cluster.leader("a"))
    assert db.get("a") == expected
