"""The protocol state of a connection, without sockets. Answers are written as the types of their messages."""

import pytest

from argosy.gateway.postgres.backend import OUTPUT_BYTES
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.session import PostgresSession
from tests.argosy.gateway.postgres import wire
from tests.argosy.gateway.postgres.backend_support import ADD, COPY, Peer, data
from tests.argosy.gateway.postgres.backend_support import database as database
from tests.argosy.gateway.postgres.wire import COPY_DONE, FLUSH, SYNC, bind, close, describe, execute, parse, query, run

INSERT = "INSERT INTO t VALUES ($1, 0)"


@pytest.fixture
def peer(database):
    opened = Peer(*database)
    assert opened(query("DELETE FROM t; INSERT INTO t VALUES (1, 0), (2, 0)")) == "CCZ"
    return opened


@pytest.mark.parametrize(
    ("messages", "answer"),
    [
        ([query(""), query(" ; ")], "IZIZ"),
        ([query("SELECT 1; SELECT 1 / 0; SELECT 3")], "TDCE(22012)Z"),
        ([query("SELECT 1; SELEC")], "E(42601)Z"),
        ([query("SELECT '\udcff'")], "E(22021)Z"),
        ([query("COMMIT"), query("SET application_name = 'x'")], "NCZCSZ"),
        ([parse(""), describe("S"), bind(), describe("P"), execute(), SYNC], "1tn2nIZ"),
        ([parse("SELECT $1::int", "s"), describe("S", "s")], ""),
        ([parse("SELECT $1::int", "s"), describe("S", "s"), FLUSH], "1tT"),
        ([parse("SELEC"), FLUSH], "E(42601)"),
        ([parse("SELECT 1; SELECT 2"), SYNC], "E(42601)Z"),
        ([run("SELECT 1 / (id - 1) FROM t"), run("SELECT 1"), query("SELECT 2"), SYNC, SYNC], "12E(22012)ZZ"),
        ([parse("SELECT id FROM t"), bind(), execute(limit=1), execute(limit=5), execute(), SYNC], "12DsDCCZ"),
        ([parse("SELECT id FROM t"), bind(), execute(limit=1), SYNC, execute(), SYNC], "12DsZE(34000)Z"),
        ([parse("SELECT 1", "s"), parse("SELECT 1", "s"), SYNC], "1E(42P05)Z"),
        ([parse("SELECT 1", "s"), close("S", "s"), close("P", "none"), bind("s"), SYNC], "133E(26000)Z"),
        ([run(INSERT), SYNC], "1E(08P01)Z"),
        ([run(INSERT, b"x"), SYNC, run("SELECT $1", b"a\0"), SYNC], "1E(22P02)Z1E(22021)Z"),
        ([parse(INSERT), bind(values=[b"1"], formats=[1]), SYNC], "1E(22P03)Z"),
        ([parse(INSERT), bind(values=[b"1"], formats=[2]), SYNC], "1E(22023)Z"),
        ([parse("SELECT 1"), bind(results=[0, 1]), SYNC], "1E(08P01)Z"),
        ([wire.message("B", b"\0"), SYNC, wire.message("F")], "E(08P01)ZE(0A000)Z"),
        ([run(INSERT, b"3"), query("SELECT id FROM t")], "12CTDDDCZ"),
        ([query(f"{COPY}; SELECT 1"), data("3\t"), FLUSH, SYNC, data("0\n"), COPY_DONE], "GCTDCZ"),
        ([query(f"{COPY}; SELECT 1"), data("x\t0\n"), FLUSH, data("4\t0\n"), COPY_DONE], "GE(22P02)Z"),
        ([query(COPY), wire.message("f", b"no\0"), query("SELECT 1")], "GE(57014)ZTDCZ"),
        ([run(COPY), SYNC, data("3\t0\n"), COPY_DONE, SYNC], "12GCZ"),
        ([run(COPY), SYNC, data("1\t0\n"), COPY_DONE, SYNC], "12GE(23505)Z"),
        ([query("COPY t TO STDOUT"), run("COPY t TO STDOUT (FORMAT binary)"), SYNC], "HddcCZ12HdddcCZ"),
    ],
)
def test_messages_are_answered_in_order_and_the_connection_stays_open(peer, messages, answer):
    assert peer(*messages) == answer
    assert not peer.backend.is_closed and not peer.internal_errors


@pytest.mark.parametrize(
    ("messages", "answer"),
    [
        ([wire.message("X")], ""),
        ([wire.message("?")], "E(08P01)"),
        ([b"Q\0\0\0\3"], "E(08P01)"),
        ([query(COPY)], "GE(08P01)"),
    ],
)
def test_connection_ends(peer, messages, answer):
    assert peer(*messages, query("SELECT 1")) == answer and peer.backend.is_closed


def test_prepared_query_is_answered_with_one_write(peer):
    peer(parse("SELECT n FROM t WHERE id = $1", "s"), SYNC)
    assert peer(bind("s", [b"1"], results=[1]), describe("P"), execute(), SYNC) == "2TDCZ"
    assert len(peer.writes) == 1 and peer.values() == ["\0\0\0\0"]


def test_messages_before_a_sync_are_atomic(peer):
    assert peer(run(INSERT, b"3"), FLUSH) == "12C"
    assert peer(run(INSERT, b"1"), SYNC) == "12E(23505)Z"
    assert peer.values("SELECT id FROM t ORDER BY id") == ["1", "2"]


def test_large_result_is_sent_in_bounded_pieces(peer):
    assert peer(query("SELECT repeat('x', 1000) FROM generate_series(1, 500)")) == "T" + "D" * 500 + "CZ"
    assert max(map(len, peer.writes)) < OUTPUT_BYTES + 2000


def test_unseen_transaction_is_repeated_after_a_conflict(peer, database):
    other = Peer(*database)
    assert peer(run("SELECT n FROM t WHERE id = 1"), parse(ADD, "add"), bind("add"), execute()) == ""
    other(query(ADD))
    assert peer(SYNC) == "12DC12CZ" and peer.values() == ["1"]
    assert peer(query("BEGIN"), run(ADD)) == "CZ"
    other(query(ADD))
    assert peer(query("COMMIT")) == "12CCZ"
    assert peer.values("SELECT n FROM t WHERE id = 1") == ["4"]


@pytest.mark.parametrize(
    ("first", "last"),
    [
        (run(ADD) + FLUSH, SYNC),
        (run(ADD) + run("SELECT repeat('x', 70000)"), SYNC),
        (query(f"BEGIN; {ADD}"), query("COMMIT")),
    ],
)
def test_conflict_is_reported_once_a_result_was_sent(peer, database, first, last):
    peer(first)
    Peer(*database)(query(ADD))
    assert peer(last).endswith("E(40001)Z") and peer.messages[-1][1] == b"I"
    assert peer.values("SELECT n FROM t WHERE id = 1") == ["1"]


def test_cancellation_reaches_only_a_running_statement(peer):
    cancelled = SqlError("57014", "cancelled")
    assert not peer.backend.interrupt(cancelled)
    assert peer(query(f"{COPY}; SELECT 1"), data("3\t0\n")) == "G"
    assert peer.backend.interrupt(cancelled)
    assert peer(COPY_DONE) == "E(57014)Z"
    assert peer.values("SELECT count(*) FROM t") == ["2"]


def test_cancellation_between_statements_ends_the_query(peer):
    peer.backend.input.feed(query("SET application_name = '';" * 100))
    running = peer.backend.process()
    next(running)
    assert peer.backend.interrupt(SqlError("57014", "cancelled"))
    running.close()
    assert peer().lstrip("C") == "E(57014)Z" and len(peer.messages) < 100


@pytest.mark.parametrize("method", ["execute", "sync"])
def test_internal_error_ends_only_the_statement(peer, monkeypatch, method):
    peer(run(INSERT, b"3"), FLUSH)
    with monkeypatch.context() as patch:
        patch.setattr(PostgresSession, method, lambda *_: 1 / 0)
        assert peer(run("SELECT 1") if method == "execute" else b"", SYNC).endswith("E(XX000)Z")
    assert peer.internal_errors and peer.values("SELECT count(*) FROM t") == ["2"]


@pytest.mark.parametrize("send", [query, lambda text: run(text) + SYNC])
def test_write_whose_result_cannot_be_encoded_is_not_committed(peer, send):
    peer(query("SET client_encoding = 'LATIN1'"))
    assert peer(send("UPDATE t SET n = 1 RETURNING chr(8364)")).endswith("E(22P05)Z")
    assert peer(send("UPDATE t SET n = n + 2")).endswith("CZ")
    assert peer.values("SELECT sum(n) FROM t") == ["4"]
