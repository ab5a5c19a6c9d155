"""Long histories of large values under the simulator, which checks the bytes that each step reads."""

from itertools import islice

import pytest

import argosy
import argosy.testing
from argosy.node.base.coroutine import Gather
from argosy.node.replica import reply_budget
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE
from argosy.ranges.state import mvcc
from argosy.ranges.state.split import FindSizeSplitKey, SplitKeyResponse
from argosy.txn.evaluation.entry_bytes import must_divide
from argosy.txn.requests.gc import RemoveGarbage
from tests.simulator.invariants import step_bytes
from tests.simulator.invariants.convergence import run_full_gc

VALUE_BYTES = 128 << 10
COUNT = 100
KEYS = [b"key %03d" % number for number in range(COUNT)]


def value(number):
    return (b"%d" % number).rjust(VALUE_BYTES)


def nodes_of(cluster):
    return cluster._ready_cluster.cluster.nodes


@pytest.fixture
def cluster(calm_network, monkeypatch):
    monkeypatch.setattr(step_bytes, "STEP_BYTES", COUNT * VALUE_BYTES // 2)
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        for node in nodes_of(opened):
            node.store.step = step_bytes.check_step_bytes(node, node.store.step)
        yield opened


def collect(cluster):
    """Collect all garbage, and return the number of rows that remain on each node."""
    cluster.database.runner.run(run_full_gc(cluster.database.router))
    cluster.run_for(30)
    return {len(list(node.state_store.scan(USER_SPACE, SQL_SPACE))) for node in nodes_of(cluster)}


def test_one_key_with_a_long_history(cluster, tmp_path, monkeypatch):
    db = cluster.database
    start_ts = db.backup(tmp_path).timestamp
    with db.transaction() as slow:
        slow.get("other")
        for number in range(COUNT):
            db.put("state", value(number))
        slow.put("state", value(COUNT))
    with db.watch("state", after=start_ts, previous=True) as watch:
        for number in range(COUNT + 1):
            (change,) = next(watch).changes
            assert (change.value, change.previous) == (value(number), value(number - 1) if number else None)
    assert db.backup(tmp_path).rows > COUNT
    db.put("tail", "")
    reply = SplitKeyResponse(None)
    while reply.key is None:
        reply = db.runner.run(db.router.call(USER_SPACE, FindSizeSplitKey(), 10.0)).reply
    assert reply.key == USER_SPACE + b"t"

    removed_bytes = []
    apply = RemoveGarbage.apply

    def measure(command, machine, *arguments):
        size = machine.size
        result = apply(command, machine, *arguments)
        removed_bytes.append(size - machine.size)
        return result

    monkeypatch.setattr(RemoveGarbage, "apply", measure)
    assert collect(cluster) == {2}
    assert VALUE_BYTES < max(removed_bytes) < mvcc.CLEARED_BYTES_MAX + 2 * VALUE_BYTES
    assert db["state"] == value(COUNT)


@pytest.mark.long
@pytest.mark.parametrize("ending", ["deleted", "expired"])
def test_many_keys_with_large_values(cluster, tmp_path, ending):
    db = cluster.database
    with db.snapshot() as empty:
        db.run(lambda tx: [tx.put(key, value(number), ttl=60) for number, key in enumerate(KEYS)])
        assert (list(empty.scan()), empty.get_many(KEYS)) == ([], [None] * COUNT)
    assert db.count() == COUNT
    assert list(db.scan()) == [(key, value(number)) for number, key in enumerate(KEYS)]
    written_ts = db.backup(tmp_path).timestamp
    with db.transaction() as tx:
        assert tx.count() == COUNT
        db.put("a", "")
    if ending == "deleted":
        db.run(lambda tx: [tx.delete(key) for key in KEYS])
    cluster.run_for(90)
    with db.watch(prefix="key", after=written_ts) as watch:
        changes = islice((change for batch in watch for change in batch.changes), COUNT)
        assert {each.key: each.value for each in changes} == dict.fromkeys(KEYS)
    assert db.backup(tmp_path).rows > COUNT
    assert collect(cluster) == {1}


def test_refused_writes_read_a_large_value_under_the_reply_budget(cluster, monkeypatch):
    monkeypatch.setattr(reply_budget, "REPLY_BYTES_PER_CONNECTION_MAX", COUNT * VALUE_BYTES // 4)
    db = cluster.database
    db.put("state", value(0))

    def refused():
        try:
            yield from db._core.put_if(b"state", b"", 1)
        except argosy.VersionMismatch as error:
            return error.value

    assert db.runner.run(iter(Gather(tuple(refused() for _ in range(COUNT))))) == (value(0),) * COUNT


def test_only_a_resolution_of_several_keys_is_divided():
    assert must_divide(2, 1 << 30)
    assert not must_divide(1, 1 << 30)


def test_a_conditional_write_is_not_logged_while_its_refusal_could_not_be_sent(cluster):
    db = cluster.database
    db.put("state", value(0))
    store = nodes_of(cluster)[cluster.leader("state") - 1].store
    log = store.replicas.by_group[1].raft.log
    last_index = log.last_index
    store.reply_budget.total += 1
    store.reply_budget.has_capacity = lambda conn_id: False
    with pytest.raises((argosy.Unavailable, argosy.Aborted)):
        db.put("state", "", if_version=1)
    assert log.last_index == last_index
