"""The write buffer of a large transaction against a dict, and the spans that stand in for its reads."""

from io import BytesIO
from random import Random

import pytest

import argosy
from argosy.txn.client.context import MemoryLimits
from argosy.txn.client.spill import runs, writes
from argosy.txn.client.spill.spans import coalesce_spans, condense_keys


@pytest.fixture
def db():
    with argosy.open(":memory:") as database:
        database._core.limits = MemoryLimits(keys=4, size=200, batch_keys=3, open_file=BytesIO)
        yield database


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(3))
def test_reads_savepoints_and_commit_agree_with_a_dict(db, monkeypatch, seed):
    for name, value in {
        "BLOCK_KEYS": 2,
        "PAGE_BLOCKS": 2,
        "MERGED_RUNS_MIN": 3,
        "BLOCK_READS_PER_MERGE_STEP": 9,
    }.items():
        monkeypatch.setattr(runs, name, value)
    monkeypatch.setattr(writes, "BLOCK_KEYS", 1)
    rng, keys, run = Random(seed), [b"%02d" % number for number in range(60)], db.runner.run
    model = dict.fromkeys(keys[::3], b"stored")
    db.batch(model.items())
    transaction, savepoints, levels = db._core.begin(), [], set()
    for step in range(600):
        roll, (first, last) = rng.random(), sorted(rng.sample(keys, 2))
        if roll < 0.5:
            changes = {key: rng.choice((None, b"", b"%d" % step)) for key in rng.sample(keys, rng.randint(1, 5))}
            transaction.write_many(changes)
            model = {key: value for key, value in (model | changes).items() if value is not None}
        elif roll < 0.6:
            savepoints.append((transaction.open_savepoint(), model))
        elif roll < 0.68 and savepoints:
            del savepoints[rng.randrange(len(savepoints)) + 1 :]
            if roll < 0.64:
                transaction.rollback_to_savepoint(savepoints[-1][0])
                model = savepoints[-1][1]
            else:
                transaction.release_savepoint(savepoints.pop()[0])
        reverse, limit = rng.random() < 0.5, rng.choice((None, 1, 7))
        rows = sorted([row for row in model.items() if first <= row[0] < last], reverse=reverse)
        assert run(transaction.scan(first, last, limit, reverse)) == rows[:limit]
        assert run(transaction.count(first, last)) == len(rows)
        assert run(transaction.get_many((first, last))) == [run(transaction.get(first)), model.get(last)]
        if transaction.state.writes.is_large:
            levels.update(each.level for each in transaction.state.writes.spilled.stored.runs)
    assert max(levels) > 0
    run(transaction.commit())
    assert dict(db.scan()) == model


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("keys_max", [4, 25, 100])
def test_view_reads_the_writes_before_its_savepoint(db, monkeypatch, keys_max):
    monkeypatch.setattr(writes, "BLOCK_KEYS", 1)
    db._core.limits = MemoryLimits(keys=keys_max, open_file=BytesIO)
    rng, keys, run = Random(keys_max), [b"%02d" % number for number in range(60)], db.runner.run
    model = dict.fromkeys(keys[::3], b"stored")
    db.batch(model.items())
    transaction, stack = db._core.begin(), []
    for step in range(400):
        if (roll := rng.random()) < 0.15 or not stack:
            view = transaction.in_keyspace(transaction.range_key(b""))
            savepoint = view.read_savepoint = transaction.open_savepoint()
            stack.append((savepoint, view, model))
        elif roll < 0.22:
            transaction.rollback_to_savepoint(stack[-1][0])
            model = stack[-1][2]
        elif roll < 0.36 and len(stack) > 1:
            transaction.release_savepoint(stack.pop()[0])
        else:
            changes = {key: rng.choice((None, b"%d" % step)) for key in rng.sample(keys, 3)}
            transaction.write_many(changes)
            model = {key: value for key, value in (model | changes).items() if value is not None}
        _, view, earlier = rng.choice(stack)
        (first, last), reverse, limit = sorted(rng.sample(keys, 2)), rng.random() < 0.5, rng.choice((None, 1, 7))
        rows = sorted([row for row in earlier.items() if first <= row[0] < last], reverse=reverse)
        assert run(view.scan(first, last, limit, reverse)) == rows[:limit]
        assert run(view.count(first, last)) == len(rows)
        assert [*run(view.get_many((first,))), run(view.get(last))] == [earlier.get(first), earlier.get(last)]


def test_write_past_the_limit_is_refused_and_changes_nothing(db, monkeypatch):
    monkeypatch.setattr(writes, "LARGE_TRANSACTION_KEYS_MAX", 12)
    with db.transaction() as tx:
        with pytest.raises(argosy.BadInput, match="at most 12 keys"):
            for number in range(20):
                tx.put(b"%02d" % number, b"")
        kept = tx.count()
    assert db.count() == kept == number


def test_full_temporary_disk_fails_only_the_write(db):
    def refuse():
        raise OSError(28, "No space left on device")

    db._core.limits = db._core.limits._replace(open_file=refuse)
    with db.transaction() as tx, pytest.raises(argosy.Unavailable, match="TMPDIR"):
        for number in range(5):
            tx.put(b"%d" % number, b"")
    assert db.count() == 4


def test_condensed_keys_stay_covered_and_spans_do_not_cross_tables():
    keys = [b"%c/%05d" % (table, number) for table in b"ac" for number in range(0, 9_000, 3)]
    reads = dict.fromkeys([b"catalog", *keys])
    spans = coalesce_spans(condense_keys(reads, 1_000), 2)
    assert b"catalog" in reads and len(reads) <= 1_000
    assert all(key in reads or any(start <= key < end for start, end in spans) for key in keys)
    assert [(start[:1], end[:1]) for start, end in spans] == [(b"a", b"a"), (b"c", b"c")]
