"""LISTEN, NOTIFY and pg_notify: transactions, limits and failures."""

from itertools import count

import pytest

from argosy.sql.postgres import listening
from argosy.sql.storage import notifications
from argosy.sql.storage.key_encoding import NOTIFICATIONS_END, NOTIFICATIONS_PREFIX
from argosy.txn.protocol.errors import HistoryCollected

MARKS = count()


def received(pg):
    """Return the payloads that were committed so far. A notification of the session's own marks their end."""
    mark = f"mark {next(MARKS)}"
    pg(f"LISTEN mark; NOTIFY mark, '{mark}'")
    listener, payloads = pg.session.listener, []
    while mark not in payloads:
        if not listener.backlog:
            pg.wait(listener.wait_for_own_message())
        elif each := listener.take():
            payloads.append(each.payload)
    return payloads[:-1]


def test_duplicates_fold_and_rollbacks_discard(pg):
    other = pg.connect()
    other("NOTIFY a, 'too early'")
    pg("LISTEN a; LISTEN b")
    other("BEGIN; NOTIFY a, '1'; NOTIFY b, '1'; SAVEPOINT s; NOTIFY a, '1'; NOTIFY a, '3'; NOTIFY a, 'undone'")
    other("ROLLBACK TO s; SELECT pg_notify('a', '2'); NOTIFY a, '3'; NOTIFY a, '1'; NOTIFY c, 'unheard'")
    assert received(pg) == []
    other("COMMIT; BEGIN; NOTIFY a, 'rolled back'; ROLLBACK; NOTIFY a, '1'")
    assert other.error("SELECT pg_notify('a', 'failed'), 1 / g FROM generate_series(-1, 0) g").state == "22012"
    other("SELECT pg_notify('a', NULL)")
    assert received(pg) == ["1", "1", "2", "3", "1", ""]


def test_notifications_follow_the_order_of_commits_and_not_of_snapshots(pg):
    early, late = pg.connect(), pg.connect()
    pg("CREATE TABLE t (id integer PRIMARY KEY)")
    early("BEGIN; INSERT INTO t VALUES (1); NOTIFY a, 'second'")
    pg("LISTEN a")
    late("NOTIFY a, 'first'")
    early("COMMIT")
    assert received(pg) == ["first", "second"]


def test_listen_takes_effect_at_the_commit(pg):
    channels = "SELECT * FROM pg_listening_channels()"
    assert pg(f'BEGIN; LISTEN a; SAVEPOINT s; LISTEN b; ROLLBACK TO s; LISTEN "C"; {channels}') == []
    assert pg(f"COMMIT; BEGIN; UNLISTEN *; ROLLBACK; {channels}") == [("a",), ("C",)]
    pg("NOTIFY b, 'own'; LISTEN b; UNLISTEN a; NOTIFY a, 'unheard'")
    assert received(pg) == ["own"]
    pg("CREATE TABLE t (n integer UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    assert pg.error("LISTEN d; INSERT INTO t VALUES (1), (1)").state == "23505"
    assert pg("SELECT pg_listening_channels()") == [("C",), ("b",), ("mark",)]
    pg("DISCARD ALL")
    assert pg(channels) == []


def test_notifications_survive_read_only_transactions_restarts_and_loads(pg):
    pg("LISTEN a")
    pg("BEGIN READ ONLY; NOTIFY a, 'read only'; COMMIT")
    pg("BEGIN; SELECT pg_notify('a', 'locked'), pg_advisory_xact_lock(1); COMMIT")
    pg("BEGIN; CREATE TABLE t (id serial); INSERT INTO t DEFAULT VALUES RETURNING pg_notify('a', id::text); COMMIT")
    pg("SELECT pg_notify('a', nextval('t_id_seq')::text) FROM generate_series(1, 2)")
    assert received(pg) == ["read only", "locked", "1", "2", "3"]


def test_any_session_of_the_engine_can_notify(pg, run):
    pg("LISTEN a; CREATE VIEW ring AS SELECT pg_notify('a', 'from a view')::text AS done")
    run("SELECT * FROM ring")
    assert received(pg) == ["from a view"]


def test_notifications_leave_no_keys(pg, postgres_engine):
    pg("LISTEN a; SELECT pg_notify('a', repeat('x', 7999))")
    assert received(pg) == ["x" * 7_999]
    assert pg.wait(postgres_engine.database.scan(NOTIFICATIONS_PREFIX, NOTIFICATIONS_END)) == []


@pytest.mark.parametrize("arguments", ["'', 'x'", "NULL, 'x'", "repeat('c', 64), 'x'", "'a', repeat('é', 4000)"])
def test_bad_channel_or_payload_is_refused(pg, arguments):
    assert pg.error(f"SELECT pg_notify({arguments})").state == "22023"


def test_limits_of_a_transaction_and_of_a_session(pg, monkeypatch):
    monkeypatch.setattr(notifications, "OUTBOX_BYTES_MAX", 1_000)
    monkeypatch.setattr(listening, "CHANNELS_MAX", 2)
    pg("SELECT pg_notify('a', 'equal') FROM generate_series(1, 100)")
    assert pg.error("SELECT pg_notify('a', g::text) FROM generate_series(1, 100) g").state == "54000"
    assert pg.error("LISTEN a; LISTEN b; LISTEN c").state == "54000"


def test_only_the_listener_with_the_largest_backlog_is_dropped(pg, postgres_engine, monkeypatch):
    monkeypatch.setattr(postgres_engine.feed, "bytes_max", 1_000)
    slow = pg.connect()
    slow("LISTEN a")
    pg("LISTEN a")
    for number in range(4):
        pg(f"SELECT pg_notify('a', lpad('{number}', 300))")
        assert list(map(int, received(pg))) == [number]
    assert (slow.session.listener.error.state, postgres_engine.feed.backlog_bytes) == ("54000", 0)


def test_listeners_are_dropped_if_their_history_is_gone(pg, monkeypatch):
    def fail(*_):
        raise HistoryCollected(1)

    with monkeypatch.context() as patch:
        patch.setattr(listening, "read_messages", fail)
        pg("LISTEN a; NOTIFY a")
    assert pg.session.listener.error.state == "08006"
    other = pg.connect()
    other("LISTEN a; NOTIFY a, 'again'")
    assert received(other) == ["again"]
    pg.wait(other.session.close())
