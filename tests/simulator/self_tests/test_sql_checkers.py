"""Tests of the `sql` workload's checkers: the ledger, index consistency and expected query results."""

import pytest

from argosy.sql.statements import index as indexes
from argosy.sql.storage.catalog import decode_table
from argosy.sql.storage.key_encoding import (
    DROPPED_PREFIX,
    PRIMARY_INDEX_ID,
    TABLES_PREFIX,
    dropped_key,
    encode_tuple,
    index_prefix,
    prefix_end,
)
from argosy.testing.checkers.history import Outcome, Violation
from tests.simulator.checkers import sql_indexes
from tests.simulator.checkers.sets_counters import SetAdd
from tests.simulator.checkers.sql_ledger import TRANSFER_SET, LedgerChecker, LedgerError, LedgerRead
from tests.simulator.runner.simulation import Simulation
from tests.simulator.workloads.sql.transfers import CHECKED_QUERIES, TableSnapshot
from tests.sql.support.sync_session import open_session

OK, FAILED, UNKNOWN = Outcome.OK, Outcome.FAILED, Outcome.UNKNOWN
ACCOUNTS = ((0, 90, 1), (1, 115, 0), (2, 95, 1))
LOGGED = ((7, 0, 1, 10, None), (8, 2, 1, 5, 3))
SPENT = (9, 1, 0, 10)


def transfer(ident, outcome=OK, begin=0.0):
    return SetAdd(begin, begin + 1, outcome, 1, TRANSFER_SET, ident)


def ledger_read(accounts=ACCOUNTS, log=LOGGED, archive=(), outcome=OK):
    return LedgerRead(5.0, 6.0, outcome, 2, accounts, log, archive)


def check(*history):
    checker = LedgerChecker(3, 100)
    for each in history:
        checker.record(each)
    checker.check()


@pytest.mark.parametrize(
    "history",
    [
        [ledger_read([(0, 100, 0), (1, 100, 0), (2, 100, 0)], [])],
        [transfer(7), transfer(8), ledger_read()],
        [transfer(7), transfer(8, UNKNOWN), ledger_read()],
        [transfer(7), transfer(8), transfer(9, UNKNOWN), ledger_read()],
        [transfer(7), transfer(8), transfer(9, FAILED), ledger_read()],
        [transfer(7), transfer(8), ledger_read(log=LOGGED[1:], archive=[(-7, 0, 1, 10)])],
        [transfer(7), transfer(8), ledger_read([], outcome=FAILED), ledger_read()],
    ],
)
def test_consistent_ledger_passes(history):
    check(*history)


@pytest.mark.parametrize(
    ("history", "message"),
    [
        ([], "no read of all tables succeeded"),
        ([ledger_read(outcome=FAILED)], "no read of all tables succeeded"),
        ([transfer(7), transfer(8), ledger_read(ACCOUNTS[:2])], "found 2 accounts, expected 3"),
        (
            [transfer(7), transfer(8), ledger_read([*ACCOUNTS[:2], (2, 96, 1)])],
            "account 2 has balance 96, but its transfers give 95",
        ),
        (
            [transfer(7), transfer(8), ledger_read([*ACCOUNTS[:2], (2, 95, 2)])],
            "account 2 counts 2 transfers, but 1 are recorded",
        ),
        ([transfer(7), transfer(8), ledger_read(archive=[(-8, 2, 1, 5)])], r"transfers \[8\] appear more than once"),
        (
            [transfer(7), transfer(8), ledger_read(log=[(*LOGGED[0][:4], 3), LOGGED[1]])],
            r"seats \[3\] appear more than once",
        ),
        ([transfer(7), transfer(8), transfer(9), ledger_read()], "9 was lost"),
        ([transfer(7), transfer(8, FAILED), ledger_read()], "8 was read, but its add had failed or not yet begun"),
        (
            [transfer(7), transfer(8, UNKNOWN, begin=7.0), ledger_read()],
            "8 was read, but its add had failed or not yet begun",
        ),
        ([transfer(7), ledger_read()], "no operation added 8"),
        ([transfer(7), transfer(8), ledger_read(), LedgerError(1.0, 2.0, OK, 1, "something else")], "something else"),
        (
            [ledger_read([(0, 0, 1), (1, 310, 0), (2, -10, 1)], [(7, 0, 1, 100, None), (8, 2, 1, 110, None)])],
            "has balance -10",
        ),
    ],
)
def test_inconsistent_ledger_fails(history, message):
    with pytest.raises(Violation, match=message):
        check(*history)


def test_checked_queries_compute_the_expected_rows():
    """Each query must also reject a result with a missing row and, if it is ordered, with reversed rows."""
    accounts = [(0, 1, 90, 1), (1, 1, 125, 0), (2, 2, 85, 1)]
    snapshot = TableSnapshot(accounts, [*LOGGED, (11, 1, 1, 12, None)], [(12, 1, 1, 7), SPENT], 1)
    assert [list(each.expected_rows(snapshot)) for each in CHECKED_QUERIES] == [
        [(85,), (90,), (125,)],
        [(1, 2, 90), (2, 1, 85)],
        [(0,), (1,)],
        [(11, 12)],
        [(11, True)],
        [(0, 1, 10), (1, 1, 12), (2, 1, 5)],
        [(1, 3, 27, 12)],
        [(3, 85)],
        [(7, 10), (8, 5), (11, 12), (12, 7)],
        [(12,), (9,)],
    ]
    for each in CHECKED_QUERIES:
        rows = list(each.expected_rows(snapshot))
        assert each.matches(rows, snapshot)
        assert each.matches(rows[::-1], snapshot) is (not each.ordered or len(rows) == 1)
        assert not each.matches(rows[1:], snapshot)


@pytest.fixture
def run(tmp_path):
    """Yield a session with a table of three rows, two indexes and one dropped index."""
    with open_session(tmp_path / "node") as session:
        session("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER UNIQUE)")
        session("INSERT INTO t VALUES (1, 10, 1), (2, 10, NULL), (3, 30, 3)")
        session("CREATE INDEX i ON t (a)")
        session("CREATE INDEX j ON t (b, a)")
        session("DROP INDEX j")
        yield session


def keyspace_error(run):
    return run._run(run.engine.database.run(sql_indexes.find_keyspace_error))


def table(run):
    ((_, stored),) = run._run(run.engine.database.scan(TABLES_PREFIX, prefix_end(TABLES_PREFIX)))
    return decode_table(stored)


@pytest.mark.parametrize(("index", "count"), [("t_b_key", 3), ("i", 3)])
def test_missing_wrong_or_dangling_index_entry_is_reported(run, index, count):
    assert keyspace_error(run) == ""
    database, descriptor = run.engine.database, table(run)
    (ident,) = (each.id for each in descriptor.indexes if each.name == index)
    prefix = index_prefix(descriptor.id, ident)
    (key, value), *others = run._run(database.scan(prefix, prefix_end(prefix)))
    assert len(others) == count - 1
    run._run(database.delete(key))
    assert f"index {index}, which is ready, is missing 1 entries for 3 rows" in keyspace_error(run)
    run._run(database.put(key, others[-1][1]))
    assert f"index {index}, which is ready, has 1 entries without a matching row" in keyspace_error(run)
    run._run(database.put(key, value))
    assert keyspace_error(run) == ""
    row = index_prefix(descriptor.id, PRIMARY_INDEX_ID) + encode_tuple((1,))
    run._run(database.delete(row))
    assert "has 1 entries without a matching row" in keyspace_error(run)


def test_orphaned_keys_are_reported(run):
    run.collect()
    database, descriptor = run.engine.database, table(run)
    orphan_prefix = index_prefix(descriptor.id, descriptor.next_index_id)
    run._run(database.put(orphan_prefix + b"\x21\x05", b"row"))
    assert keyspace_error(run) == f"1 keys belong to no table or index: {(orphan_prefix + bytes([0x21, 5])).hex(' ')}"
    assert not run._run(database.scan(DROPPED_PREFIX, prefix_end(DROPPED_PREFIX)))
    run._run(database.put(dropped_key(orphan_prefix), orphan_prefix))
    assert keyspace_error(run) == "", "keys under a drop marker are not orphans"


def test_index_under_backfill_may_have_missing_but_not_dangling_entries(run, monkeypatch):
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 2)

    def stop(done, total):
        raise InterruptedError

    run("INSERT INTO t VALUES (4, 40, 4), (5, 50, 5)")
    run.session.session_state.progress = stop
    with pytest.raises(InterruptedError):
        run("CREATE INDEX j ON t (a, b)")
    assert keyspace_error(run) == ""
    descriptor = table(run)
    (index,) = (each for each in descriptor.indexes if each.name == "j")
    assert index.building
    run._run(run.engine.database.put(index_prefix(descriptor.id, index.id) + encode_tuple((7, 7, 7)), b"row"))
    assert "index j, which is being built, has 1 entries without a matching row" in keyspace_error(run)


def test_duplicate_value_is_allowed_during_a_unique_index_backfill(run, monkeypatch):
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 2)

    def stop(done, total):
        raise InterruptedError

    run("CREATE TABLE u (k INTEGER PRIMARY KEY, a INTEGER)")
    run("INSERT INTO u VALUES (1, 1), (2, 2), (3, 3), (4, 4), (5, 1)")
    run.session.session_state.progress = stop
    with pytest.raises(InterruptedError):
        run("CREATE UNIQUE INDEX j ON u (a)")
    assert keyspace_error(run) == ""


@pytest.mark.long
def test_simulation_backfills_in_small_batches_and_restores_the_batch_size(monkeypatch):
    default_rows, sizes = indexes.BACKFILL_BATCH_ROWS, set()
    read_batch = indexes._read_batch

    def recording_read_batch(table, index, transaction, limit, *rest):
        sizes.add(limit)
        return read_batch(table, index, transaction, limit, *rest)

    monkeypatch.setattr(indexes, "_read_batch", recording_read_batch)
    simulation = Simulation(2, "sql", 8.0, nodes=3, faults=()).run()
    assert simulation.totals()["committed"] > 50
    assert min(sizes) < default_rows // 10
    assert default_rows == indexes.BACKFILL_BATCH_ROWS
