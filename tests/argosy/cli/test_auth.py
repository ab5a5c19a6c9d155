"""`argosy auth` and `argosy cert client --user` against a real node with TLS."""

import json
import logging
from pathlib import Path

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.cli import main
from tests.argosy.runtime.remote_support import address_of


def run(line, code=0, stdin=None):
    result = CliRunner().invoke(main, line.split(), input=stdin)
    assert result.exit_code == code, result.output
    return result.output


@pytest.fixture
def address(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run("cert ca ca")
    run("cert node node --authority ca")
    run("cert client old --authority ca")
    for user in ("root", "shop"):
        run(f"cert client {user} --authority ca --user {user}")
    with argosy.open("data", listen="127.0.0.1:0", tls_dir="node") as db:
        monkeypatch.setenv("ARGOSY_ADDRESS", address_of(db))
        yield address_of(db)


def is_denied(operation):
    try:
        operation()
    except argosy.PermissionDenied:
        return True
    return False


def test_roles_apply_to_open_connections(address, caplog):
    caplog.set_level(logging.INFO, "argosy.audit")
    run("auth user add root --role admin --tls-dir old")
    run("auth user add shop --role write --prefix shop/ --password-stdin --tls-dir old", stdin="swordfish\n")
    with argosy.connect(address, tls_dir="old") as old, argosy.connect(address, tls_dir="shop") as shop:
        old.put("k", "v")
        run("auth enable --tls-dir root")
        wait_for("the old certificate is refused", lambda: is_denied(lambda: old.get("k")))
        shop.put("shop/k", "v")
        assert "user shop may not read key 'k'" in run("get k --tls-dir shop", 1)
        assert "needs the admin role" in run("split m --tls-dir shop", 1)
        assert "needs the admin role" in run("auth grant shop admin --tls-dir shop", 1)
        assert "needs the admin role" in run("backup stolen --tls-dir shop", 1)
        run("backup saved --tls-dir root")
        run("auth grant shop read --sql --tls-dir root")
        assert json.loads(run("auth status --json --tls-dir root"))["users"][1] == {
            "name": "shop",
            "roles": [
                {"role": "write", "scope": "prefix", "prefix": "shop/"},
                {"role": "read", "scope": "sql", "prefix": None},
            ],
            "has_password": True,
        }
        run("auth user remove shop --tls-dir root")
        wait_for("the removed user is refused", lambda: is_denied(lambda: shop.get("shop/k")))
        run("auth disable --tls-dir root")
        wait_for("the old certificate works again", lambda: not is_denied(lambda: old.get("k")))
    assert "'user': 'root', 'action': 'change access rules', 'result': 'removed user shop'" in caplog.text
    assert "permission denied: {'user': 'shop'" in caplog.text
    assert "'user': 'root', 'action': 'back up all data'" in caplog.text
    assert "SCRAM" not in caplog.text
    assert not any(b"swordfish" in each.read_bytes() for each in Path("data/journal").iterdir())


def test_last_admin_cannot_be_locked_out(address):
    assert "needs an admin" in run("auth enable --tls-dir root", 1)
    run("auth user add lost --role admin --tls-dir root")
    assert "user root would have no admin role" in run("auth enable --tls-dir root", 1)
    run("auth enable --tls-dir node")
    for way_in in ("--tls-dir node", "--data data"):
        assert "needs an admin" in run(f"auth user remove lost {way_in}", 1)
        assert "needs an admin" in run(f"auth revoke lost admin {way_in}", 1)
    run("auth user add root --role admin --data data")
    wait_for("root is an admin", lambda: not CliRunner().invoke(main, "auth status --tls-dir root").exit_code)
    assert "would have no admin role" in run("auth user remove root --tls-dir root", 1)
    run("auth user remove lost --tls-dir root")


def test_renewal_keeps_the_user(address):
    run("cert client shop --authority ca")
    assert [each["user"] for each in json.loads(run("cert show shop --json"))] == ["", "shop"]


def test_bad_input_changes_nothing(address):
    for line in ("user add (x)", "user add x --sql", "user add x --role admin --sql", "user add x --password"):
        run(f"auth {line} --tls-dir root", 2)
    run("auth user add x --password-stdin --tls-dir root", 1, "\n")
    assert "there is no user x" in run("auth grant x read --tls-dir root", 1)
    assert json.loads(run("auth status --json --tls-dir root")) == {"enabled": False, "users": []}


def test_cluster_without_tls_needs_a_flag(tmp_path):
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0") as db:
        run(f"auth user add root --role admin --connect {address_of(db)}")
        for target in (f"--connect {address_of(db)}", f"--data {tmp_path / 'data'}"):
            assert "does not use TLS" in run(f"auth enable {target}", 1)
        run(f"auth enable --gateway-only --connect {address_of(db)}")


def test_maximum_age_is_bounded_and_outlasts_other_changes(address):
    for seconds in (9, 86_401):
        run(f"auth max-age {seconds} --tls-dir root", 2)
    assert "a revocation can take as long" in run("auth max-age 600 --tls-dir root")
    run("auth user add root --role admin --tls-dir root")
    assert json.loads(run("auth status --json --tls-dir root"))["max_age_seconds"] == 600
    run("auth max-age 10 --tls-dir root")
    assert "for 10 s" in run("auth status --tls-dir root")
