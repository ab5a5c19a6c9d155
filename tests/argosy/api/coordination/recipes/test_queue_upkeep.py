"""Claims that renew themselves, the history of dead letters, and what an operator can do with a queue."""

from contextlib import suppress

import pytest

import argosy
import argosy.testing
from argosy.txn.recipes.names import QUEUE, kind_prefix
from argosy.txn.recipes.queue import KvQueue, put_time


@pytest.fixture
def cluster():
    with argosy.testing.cluster(nodes=1) as running:
        yield running


def rows_of_queues(db):
    database = KvQueue(db._core, "any").database
    return db.runner.run(database.scan(kind_prefix(QUEUE), b"queue0"))


def test_an_item_stays_hidden_for_as_long_as_its_block_runs(cluster):
    db = cluster.database
    jobs = db.queue("jobs")
    jobs.put("a")
    with jobs.take(visibility=2, keep_alive=True) as item:
        cluster.run_for(20)
        assert [each.state for each in jobs.peek()] == ["taken"]
        with suppress(KeyError), db.transaction() as tx:
            item.ack(tx)
            raise KeyError
    with jobs.take(visibility=2, timeout=10, keep_alive=True) as item:
        cluster.run_for(20)
    assert item.deliveries == 2 and jobs.count() == 0 and db.leases() == []


def test_a_dead_letter_keeps_its_history_and_has_its_own_limit(cluster):
    db = cluster.database
    jobs = db.queue("jobs", int, max_deliveries=2, dead_letter="slow")
    slow = db.queue("slow", int, max_deliveries=1, dead_letter="dead")
    jobs.put(1)
    for queue, deliveries in (jobs, (1, 2)), (slow, (3,)):
        for count in deliveries:
            with suppress(ValueError), queue.take(timeout=5) as item:
                raise ValueError(f"try {item.deliveries}")
            assert (item.deliveries, item.error) == (count, f"ValueError: try {count - 1}" if count > 1 else None)
        with pytest.raises(TimeoutError):
            queue.take(timeout=1)
    assert [(each.deliveries, each.error) for each in db.queue("dead", int).peek()] == [(3, "ValueError: try 3")]
    db.queue("dead").requeue("jobs")
    with jobs.take() as item:
        assert (item.deliveries, item.error) == (1, None)
    assert rows_of_queues(db) == []


def test_an_undecodable_item_is_set_aside_until_a_consumer_can_read_it(cluster, caplog):
    db = cluster.database
    db.queue("jobs", str).put("text")
    db.queue("jobs", int).put(2)
    with db.queue("jobs", int).take() as item:
        assert item.value == 2 and "Expected `int`" in caplog.text
    (entry,) = db.queue("jobs", int).peek()
    assert (entry.state, entry.is_decoded, entry.value) == ("delayed", False, b"dtext")
    with pytest.raises(TimeoutError):
        db.queue("jobs", int).take(timeout=40)
    with db.queue("jobs", str).take(timeout=60) as item:
        assert (item.value, item.deliveries) == ("text", 3) and item.error.startswith("DecodeError")
    assert rows_of_queues(db) == []


def test_an_operator_sees_the_oldest_item_and_deletes_those_that_are_not_taken(cluster):
    jobs = cluster.database.queue("jobs")
    assert jobs.oldest_age() is None and put_time(b"%028x" % 7) is None
    oldest = jobs.put("delayed", delay=600)
    cluster.run_for(30)
    ids = [jobs.put(each) for each in "abc"]
    assert 30 <= jobs.oldest_age() < 32
    with jobs.take():
        assert jobs.delete([oldest, ids[0], "missing"]) == 1 and jobs.oldest_age() < 2
        assert jobs.purge() == 2 and jobs.count() == 1


def test_raw_and_typed_handles_refuse_the_items_of_each_other(cluster):
    db = cluster.database
    for name, writer, reader in ("raw", (), (str,)), ("typed", (str,), ()):
        db.queue(name, *writer).put("5")
        queue = db.queue(name, *reader)
        for call in queue.take, queue.peek, lambda queue=queue: queue.put("5"), lambda queue=queue: db.run(queue.pop):
            with pytest.raises(argosy.BadInput, match="'bytes'"):
                call()
    with pytest.raises(argosy.BadInput, match="cannot move"):
        db.queue("raw").requeue("typed")
    assert db.queues() == {"raw": 1, "typed": 1}
