"""The decisions that a prepared statement keeps must follow the settings, the schema and the statistics."""

import pytest

from argosy.gateway.postgres import formats
from argosy.txn.activity.messages import ResetStatements
from tests.argosy.gateway.postgres.activity_support import counted, peer  # noqa: F401
from tests.argosy.gateway.postgres.backend_support import ADD, Peer, database  # noqa: F401
from tests.argosy.gateway.postgres.wire import SYNC, bind, describe, execute, parse, query

# ruff: noqa: F811


def value_of(peer, *values, **codes):
    assert peer(bind("s", values, **codes), execute(), SYNC) == "2DCZ"
    return peer.messages[1][1][6:]


def test_codecs_follow_the_settings_through_savepoints(peer):
    peer(parse("SELECT $1::timestamptz", "s"), SYNC)
    for statement, offset in (
        ("BEGIN", b"+00"),
        ("SET TIME ZONE 'Asia/Tokyo'; SAVEPOINT a", b"+09"),
        ("SET LOCAL TIME ZONE 'Asia/Dubai'", b"+04"),
        ("ROLLBACK TO a", b"+09"),
        ("SET LOCAL TIME ZONE 'Asia/Dubai'", b"+04"),
        ("COMMIT", b"+09"),
        ("BEGIN; RESET ALL", b"+00"),
        ("ROLLBACK", b"+09"),
        ("SELECT set_config('timezone', 'UTC', true)", b"+09"),
    ):
        peer(query(statement))
        assert value_of(peer, b"2020-01-01 12:00") == b"2020-01-01 12:00:00" + offset, statement


def test_codecs_follow_the_encoding(peer):
    peer(parse("SELECT upper($1)", "s"), SYNC)
    assert value_of(peer, "é".encode()) == "É".encode()
    peer(query("SET client_encoding = 'LATIN1'"))
    assert value_of(peer, b"\xe9") == b"\xc9"


def test_codecs_follow_the_format_codes_and_survive_a_full_cache(peer, monkeypatch):
    peer(parse("SELECT $1::int2", "s"), SYNC)
    for limit in (100, 0):
        monkeypatch.setattr(formats, "CACHED_COLUMNS_MAX", limit)
        peer(query(f"SELECT 1 AS column{limit}"))
        assert value_of(peer, b"12") == b"12"
        assert value_of(peer, b"12", formats=[1]) == b"12594"
        assert value_of(peer, b"12", results=[1]) == b"\0\x0c"


def test_description_names_the_table_that_has_replaced_the_first(peer):
    create = "CREATE TABLE replaced AS SELECT 1 AS n"
    peer(query(create), parse("SELECT n FROM replaced", "s"), describe("S", "s"), SYNC)
    before = dict(peer.messages)["T"]
    peer(query(f"DROP TABLE replaced; {create}; SELECT n FROM replaced"))
    after = dict(peer.messages)["T"]
    assert value_of(peer) == b"1"
    peer(describe("S", "s"), SYNC)
    assert dict(peer.messages)["T"] == after != before


def test_statement_is_counted_anew_after_a_reset(peer):
    peer(parse("SELECT 1", "s"), SYNC)
    value_of(peer)
    (earlier,) = peer.monitor.statements.entries.values()
    peer.monitor.statements.reset(ResetStatements(None, None, None, False), 0.0)
    value_of(peer)
    assert (earlier.calls, counted(peer)["SELECT $1"].calls) == (1, 1)


def test_only_the_features_in_use_follow_the_transactions(peer):
    state = peer.session.state
    peer(query(f"BEGIN; SAVEPOINT a; {ADD}; ROLLBACK TO a; {ADD}; COMMIT"))
    assert state.participants == []
    peer(query("LISTEN news"), query("UNLISTEN news"))
    assert state.participants == [state.listener]


@pytest.mark.parametrize(
    ("messages", "answer", "inserted"),
    [
        (bind("add") + execute() + SYNC, "2CZ", "0"),
        (query(f"BEGIN; INSERT INTO t SELECT max(id) + 1, 0 FROM t; COMMIT; {ADD}"), "CCCCZ", "1"),
    ],
    ids=["alone", "after a commit"],
)
def test_conflict_of_a_last_write_repeats_only_that_write(peer, database, monkeypatch, messages, answer, inserted):
    peer(query("SET client_encoding = 'LATIN1'"), parse(ADD, "add"), SYNC)  # The write then commits only at the Sync.
    other = Peer(*database)

    def sync_after_a_conflicting_write():
        monkeypatch.undo()
        other.backend.input.feed(query(ADD))
        yield from other.backend.process()
        yield from peer.session.sync()

    monkeypatch.setattr(peer.session, "sync", sync_after_a_conflicting_write)
    assert peer(messages) == answer
    assert peer.values("SELECT n FROM t WHERE id = 1; SELECT count(*) FROM t WHERE id > 2") == ["2", inserted]
