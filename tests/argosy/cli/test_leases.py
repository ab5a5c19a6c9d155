"""Tests of `argosy leases` and `argosy put --ttl` against one node."""

import json

import pytest

import argosy
from tests.argosy.cli.keys_support import run
from tests.argosy.runtime.remote_support import address_of


@pytest.fixture
def db(tmp_path, monkeypatch):
    with argosy.open(tmp_path, listen="127.0.0.1:0") as opened:
        monkeypatch.setenv("ARGOSY_ADDRESS", address_of(opened))
        yield opened


def test_a_lease_is_listed_shown_and_revoked(db):
    assert run("leases").stdout == "no leases\n"
    run("put", "a\x1b[2J", "1", "--ttl", "600")
    (listed,) = json.loads(run("leases", "--json").stdout)
    assert 0 < listed["remaining_seconds"] <= listed["ttl_seconds"] <= 630
    assert "10 min" in run("leases").stdout
    lease_id = str(listed["id"])
    assert run("leases", lease_id).stdout.endswith("1 key\n0x611b5b324a\n")
    assert json.loads(run("leases", lease_id, "--json").stdout)["keys"] == ["0x611b5b324a"]
    assert run("leases", lease_id, "--revoke").stdout == f"revoked lease {lease_id}\n"
    assert db.count() == 0
    for arguments in ([lease_id], [lease_id, "--revoke"]):
        assert "has ended" in run("leases", *arguments, status=1).stderr


@pytest.mark.parametrize("arguments", ["leases --revoke", "leases 0", "put a 1 --ttl 0.5", "put a 1 --ttl nan"])
def test_wrong_usage_creates_no_directory(tmp_path, arguments):
    run(*arguments.split(), "--data", str(tmp_path / "data"), status=2)
    assert not (tmp_path / "data").exists()


def test_the_ttl_of_a_key_is_shown_set_and_removed(db):
    db["a"] = "1"
    assert run("ttl", "a").stdout == "permanent\n"
    assert 500 < float(run("ttl", "a", "600").stdout) <= 630
    assert 500 < json.loads(run("ttl", "a", "--json").stdout)["remaining_seconds"] <= 630
    assert json.loads(run("ttl", "a", "--remove", "--json").stdout) == {"key": "a", "remaining_seconds": None}
    assert "key not found" in run("ttl", "b", "600", status=1).stderr
    assert "not both" in run("ttl", "a", "600", "--remove", status=2).stderr
    assert list(db.scan()) == [(b"a", b"1")]
