"""Writes to storage that has been reclaimed meanwhile. Nothing would ever delete them, so they must not commit."""

from functools import partial
from types import SimpleNamespace

import pytest

from argosy.node.base.codec import decode_plain
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.key_encoding import DROPPED_PREFIX, LEASES_PREFIX, prefix_end
from argosy.sql.storage.unpublished.leases import revoke_leases
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown
from tests.simulator.checkers.sql_indexes import find_keyspace_error
from tests.sql.support.sync_session import expect_error

INSERT = "INSERT INTO t SELECT k + 1 FROM t"


@pytest.fixture(autouse=True)
def spill_every_write(run, monkeypatch):
    run.collect()
    monkeypatch.setattr(run.engine, "load_limits", LoadLimits(spill_bytes=1, inline_bytes=0))


def begin_load(run):
    run("BEGIN")
    run("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    run("INSERT INTO t SELECT 0")
    assert stored_keys(run) == 1


def reclaim_all(run):
    database = run.engine.database
    leases = run.wait(database.scan(LEASES_PREFIX, prefix_end(LEASES_PREFIX)))
    assert run.wait(database.run(partial(revoke_leases, [decode_plain(value)[1] for _, value in leases])))
    clear_dropped(run)


def clear_dropped(run):
    """Delete the marked storage like garbage collection, whose safe point would abort the writers in any case."""

    def clear(transaction):
        for marker, prefix in (yield from transaction.scan(DROPPED_PREFIX, prefix_end(DROPPED_PREFIX))):
            rows = yield from transaction.scan(prefix, prefix_end(prefix))
            transaction.write_many(dict.fromkeys([marker, *dict(rows)]))

    run.wait(run.engine.database.run(clear))


def stored_keys(run):
    return run.wait(run.engine.database.count(b"\x21"))


@pytest.mark.parametrize("reverts", [False, True])
def test_spill_writes_nothing_after_its_lease_is_revoked(run, reverts):
    begin_load(run)
    if reverts:
        for sql in ("SAVEPOINT s", INSERT, "ROLLBACK TO s"):
            run(sql)
    reclaim_all(run)
    assert expect_error(run, "COMMIT" if reverts else INSERT).state == "40001"
    assert stored_keys(run) == 0


def test_batch_with_an_unknown_outcome_cannot_commit_after_the_purge(run):
    begin_load(run)
    database, delayed = run.engine.database, []

    def delay_commit(body):
        delayed.append(database.begin())
        yield from body(delayed[-1])
        raise OutcomeUnknown("no reply")

    run.session.state.transaction.loading.database = SimpleNamespace(
        run=delay_commit, router=database.router, keyspace=database.keyspace
    )
    assert expect_error(run, INSERT).state == "40001"
    run("ROLLBACK")
    clear_dropped(run)
    (batch,) = delayed
    with pytest.raises(Aborted):
        run.wait(batch.commit())
    assert stored_keys(run) == 0


@pytest.mark.parametrize("removal", ["DROP TABLE t", "TRUNCATE t"])
def test_stale_insert_does_not_create_the_counter_of_purged_storage(run, removal):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER)")
    run("BEGIN")
    run.new_session()(removal)
    clear_dropped(run)
    with pytest.raises(SqlError) as caught:
        run("INSERT INTO t (a) VALUES (1)")
        run("COMMIT")
    assert caught.value.state == "40001"
    assert run.wait(find_keyspace_error(run.engine.database.begin())) == ""
