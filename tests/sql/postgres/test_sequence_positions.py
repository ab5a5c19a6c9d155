"""A sequence never goes back by accident: not after its counter was deleted (rule SQ8), and not in a dump."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.executor import transaction_state
from argosy.txn.protocol.errors import Aborted


@pytest.fixture
def drawing(pg):
    """Yield a connection that has drawn 1 from `s` and then taken a snapshot."""
    pg("CREATE SEQUENCE s; CREATE SEQUENCE unused")
    client = pg.connect()
    assert client("SELECT nextval('s')") == [(1,)]
    client("BEGIN; SELECT * FROM s")
    yield client
    client("ROLLBACK")


@pytest.mark.sampled(every=8)
@pytest.mark.parametrize("change", ["ALTER SEQUENCE s RESTART 1000", "DROP SEQUENCE s"])
@pytest.mark.parametrize("call", ["nextval('s')", "setval('s', 5)"])
def test_a_deleted_counter_does_not_start_again(pg, drawing, change, call):
    pg(change)
    assert drawing("SELECT nextval('unused')") == [(1,)]
    assert drawing("SELECT last_value, is_called FROM s") == [(1, True)]
    with pytest.raises(SqlError) as caught:
        drawing(f"SELECT {call}")
    assert caught.value.state == "40001"


@pytest.mark.parametrize("change", ["MAXVALUE 99", "RENAME TO t"])
def test_a_change_that_keeps_the_counter_aborts_no_draw(pg, drawing, change):
    pg(f"ALTER SEQUENCE s {change}")
    assert drawing("SELECT nextval('s')") == [(2,)]


@pytest.mark.parametrize("increment", [1, 50, -50])
@pytest.mark.parametrize("is_called", [False, True])
def test_the_row_of_a_sequence_shows_what_setval_has_set(pg, increment, is_called):
    pg(f"CREATE SEQUENCE s INCREMENT {increment} MINVALUE 1 MAXVALUE 60")
    pg(f"SELECT setval('s', 31, {is_called})")
    rows = pg("SELECT last_value, is_called, pg_sequence_last_value('s') FROM s")
    assert rows == [(31, is_called, 31 if is_called else None)]


def test_unused_values_do_not_hide_the_last_value_after_setval(pg):
    pg("CREATE SEQUENCE s; SELECT setval('s', 30)")
    pg("SELECT nextval('s') FROM generate_series(1, 6)")
    assert pg("SELECT last_value, is_called FROM s") == [(36, True)]


def test_a_lone_query_that_meets_a_restart_is_retried(pg, monkeypatch):
    pg("CREATE SEQUENCE s")
    after_restart = transaction_state.after_restart

    def abort_once(*_):
        monkeypatch.setattr(transaction_state, "after_restart", after_restart)
        raise Aborted("a concurrent transaction restarted sequence s")

    monkeypatch.setattr(transaction_state, "after_restart", abort_once)
    assert pg("SELECT nextval('s')") == [(1,)]
    assert transaction_state.after_restart is after_restart
