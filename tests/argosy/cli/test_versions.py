"""Tests of `--if-version`, `--show-version`, `argosy add` and `argosy outcome`."""

import json

import pytest

import argosy
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.ticket import Ticket
from tests.argosy.cli.keys_support import run
from tests.argosy.runtime.remote_support import address_of


@pytest.fixture
def db(tmp_path, monkeypatch):
    with argosy.open(tmp_path, listen="127.0.0.1:0") as db:
        monkeypatch.setenv("ARGOSY_ADDRESS", address_of(db))
        yield db


def test_compare_and_set(db):
    version = int(run("put", "k", "a", "--if-version", "0", "--show-version").stdout)
    assert run("get", "k", "--show-version").stdout == f"{version}\na"
    assert json.loads(run("get", "k", "--show-version", "--json").stdout)["version"] == version
    assert f"has version {version}" in run("put", "k", "b", "--if-version", "0", status=1).stderr
    run("delete", "k", "--if-version", "1", status=1)
    run("delete", "k", "--if-version", str(version), "--prefix", status=2)
    assert db["k"] == b"a"
    assert run("delete", "k", "--if-version", str(version)).stdout == "deleted 1 key\n"


def test_add_prints_the_new_value_and_escapes_an_invalid_one(db):
    assert run("add", "hits").stdout == "1\n"
    assert json.loads(run("add", "--json", "--", "hits", "-5").stdout) == {"key": "hits", "value": -4}
    db["hits"] = "\x1b[2J"
    assert "\x1b" not in run("add", "hits", status=1).stderr


def test_error_names_the_command_that_finds_the_outcome(db, monkeypatch):
    put = KvDatabase.put

    def put_and_lose_reply(self, key, value):
        version = yield from put(self, key, value)
        error = argosy.OutcomeUnknown("unknown")
        txn_id = self._txn_ids._prefix + self._txn_ids._count.to_bytes(6, "big")
        error.ticket = Ticket(self.router.cluster, txn_id, self.keyspace.range_key(key), version).pack()
        raise error

    monkeypatch.setattr(KvDatabase, "put", put_and_lose_reply)
    _, command, ticket = run("put", "k", "v", status=1).stderr.split("`")[1].split()
    version = db.get_versioned("k")[1]
    assert run(command, ticket).stdout == f"applied with version {version}\n"
    assert db.outcome(bytes.fromhex(ticket)) == version
    unsent = Ticket(db.router.cluster, bytes(16), b"\x10k", version).pack().hex()
    assert json.loads(run("outcome", unsent, "--json").stdout) == {"applied": False, "version": 0}
    assert "damaged" in run("outcome", ticket[:-2], status=2).stderr
