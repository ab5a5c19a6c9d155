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
