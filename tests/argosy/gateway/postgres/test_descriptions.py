"""Statements that send no request for the catalog, while another gateway changes it."""

from types import SimpleNamespace

import pytest

from argosy.sql.postgres.engine import PostgresEngine
from tests.argosy.gateway.postgres.backend_support import Peer
from tests.argosy.gateway.postgres.backend_support import database as database
from tests.argosy.gateway.postgres.wire import SYNC, bind, describe, execute, parse, query

SELECT = "SELECT * FROM d WHERE id = $1"


def described(text, *values):
    return parse(text) + bind(values=values) + describe("P") + execute()


def new_gateway(database):
    return Peer(database[0], PostgresEngine(database[0].router))


@pytest.fixture
def peer(database):
    opened = new_gateway(database)
    opened(query("DROP TABLE IF EXISTS d; CREATE TABLE d (id int PRIMARY KEY, v int); INSERT INTO d VALUES (1, 2)"))
    return opened


@pytest.mark.parametrize(
    ("messages", "requests"),
    [
        (query("SELECT 1"), []),
        (described("SELECT 1") + SYNC, []),
        (query("BEGIN; SELECT 1; COMMIT"), ["GetTimestamps"]),  # It fixes the snapshot.
        (described(SELECT, b"1") + SYNC, ["ReadRequest"]),
        (parse(SELECT) + describe("S") + SYNC, ["GetTimestamps"]),
    ],
    ids=range(5),
)
def test_requests_of_a_repeated_statement(peer, messages, requests):
    answer, instructions = peer(messages), []
    peer.tracker = SimpleNamespace(
        observe=lambda instruction: instructions.append(instruction) or instruction, timed_wait=None
    )
    assert peer(messages) == answer
    assert [type(each.message).__name__ for each in instructions if hasattr(each, "message")] == requests


@pytest.mark.extended
@pytest.mark.parametrize("trusts_its_pin", [False, True])
@pytest.mark.parametrize("before", [b"", described("BEGIN"), described("SELECT 2")], ids=["alone", "block", "second"])
@pytest.mark.parametrize(
    ("text", "value", "change"),
    [
        (SELECT, b"1", "ALTER TABLE d ADD w int"),
        (SELECT, b"x", "ALTER TABLE d ALTER id TYPE text"),
        (SELECT, b"1", "DROP TABLE d"),
        (SELECT, b"x", "SELECT"),
        ("UPDATE d SET v = $1 RETURNING *", b"007", "ALTER TABLE d ALTER v TYPE text"),
    ],
)
def test_answers_equal_those_of_a_gateway_without_caches(
    database, peer, monkeypatch, text, value, change, before, trusts_its_pin
):
    assert peer(described(text, b"1"), SYNC) == "12TDCZ"
    assert "E" not in new_gateway(database)(query(change))
    if trusts_its_pin:  # A gateway in another process has not seen the timestamps of the change.
        monkeypatch.setattr(database[0].router, "latest_ts", peer.session.engine.catalog_version._pin.read_ts)
    plain = new_gateway(database)
    for each in (peer, plain):
        each(before, described(text, value), SYNC, query("ROLLBACK"))
    assert peer.messages == plain.messages and not peer.internal_errors
