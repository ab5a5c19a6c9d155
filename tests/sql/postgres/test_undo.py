"""Restarts, savepoints, exception blocks and errors all undo through one log."""

from collections import Counter

import pytest

from argosy.sql.executor.undo import Effect, UndoLog
from argosy.sql.session.joining import joined_transaction
from argosy.sql.session.transactions import attempts
from argosy.txn.protocol.errors import Aborted
from tests.postgres_differential.histories.subjects import running_node
from tests.postgres_differential.restarts.comparison import find_difference
from tests.postgres_differential.restarts.forcing import MODES


@pytest.fixture(scope="module")
def node():
    with running_node() as node:
        yield node


@pytest.mark.long
@pytest.mark.parametrize("generator", ["sessions", "histories"])
def test_forced_restarts_change_nothing(node, generator):
    counts = Counter()
    assert find_difference(node, generator, 1, MODES, counts) == ""
    assert counts["restarts"] > counts["statements"] > 0


@pytest.mark.long
@pytest.mark.parametrize(
    "lost", [each for each in Effect if each.name in ("WRITES", "MODES", "NOTICES", "DRAWN_VALUES", "SESSION")]
)
def test_forced_restarts_notice_a_missing_undo(node, monkeypatch, lost):
    add = UndoLog.add

    def add_others(log, effect, *entry):
        if effect is not lost or not log.restart_count or "savepoint" in str(entry[0]):
            add(log, effect, *entry)

    monkeypatch.setattr(UndoLog, "add", add_others)
    assert any(find_difference(node, "sessions", seed, MODES[:1], Counter()) for seed in range(1, 20))


def test_an_exception_block_releases_its_advisory_lock(pg):
    pg("BEGIN; SELECT pg_advisory_xact_lock(1)")
    locks = "pg_advisory_xact_lock(1), pg_advisory_xact_lock(2), pg_advisory_lock(3)"
    pg(f"DO $$BEGIN PERFORM {locks}; RAISE 'no'; EXCEPTION WHEN others THEN NULL; END$$")
    assert pg.connect()("SELECT pg_try_advisory_xact_lock(g) FROM generate_series(1, 3) g") == [
        (False,),
        (True,),
        (False,),
    ]


def test_an_error_keeps_what_happened_to_sequences(pg):
    pg("CREATE SEQUENCE kept")
    assert pg.error("SELECT 1 / (nextval('kept') - 1)").state == "22012"
    assert pg("SELECT currval('kept'), lastval()") == [(1, 1)]
    assert pg.error("SELECT 1 / (setval('kept', 7) - 7)").state == "22012"
    assert pg.value("SELECT nextval('kept')") == 8


def test_equal_notices_are_all_sent(pg):
    pg("DO $$BEGIN DROP TABLE IF EXISTS absent; DROP TABLE IF EXISTS absent; END$$")
    assert len(pg.notices()) == 2


@pytest.mark.parametrize("write", ["ALTER DATABASE argosy SET a.b = 'c'", None])
def test_a_transaction_that_has_written_does_not_begin_again(pg, monkeypatch, write):
    def conflict(*_):
        monkeypatch.undo()
        raise Aborted("conflict")

    pg("BEGIN")
    if write:
        pg(write)
    else:
        joined_transaction(pg.session.transactions).put(b"key", b"value")
    monkeypatch.setattr(attempts, "run_statement", conflict)
    assert pg.error("SELECT 1").state == "40001"


def test_the_log_does_not_grow_with_the_statements(pg):
    pg("CREATE SEQUENCE many; BEGIN")
    sizes = []
    for number in range(5):
        pg("SAVEPOINT a")
        pg(f"SELECT nextval('many'); SET LOCAL a.b = {number}; DECLARE c{number} CURSOR FOR SELECT 1; RELEASE a")
        sizes.append([len(each.actions) for each in pg.session.state.undo._positions])
    assert sizes[2] == sizes[-1]
