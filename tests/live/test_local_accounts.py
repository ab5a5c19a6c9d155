"""Loopback connections of the machine's other accounts, and nodes without TLS whose cluster has access control."""

import os
import socket
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.launcher import ARGOSY
from argosy.cli import main
from argosy.ranges.placement.protocol.access import Grant
from argosy.txn.access import editing
from tests.argosy.gateway.postgres import wire
from tests.argosy.runtime.remote_support import address_of
from tests.live.gateway_support import cli, fetch
from tests.live.postgres.server import running_server

ALLOWED, STRANGER = 61_001, 61_002


def connect_as(account, monkeypatch):
    class OwnedSocket(socket.socket):
        def connect(self, address):
            os.fchown(self.fileno(), account, -1)
            super().connect(address)

    monkeypatch.setattr(socket, "socket", OwnedSocket)


@pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="only root on Linux can give away a socket")
def test_every_port_admits_only_the_allowed_accounts(tmp_path, monkeypatch):
    def answers():
        with wire.Client(server.port, log_in=False) as client:
            client.send(wire.startup(user="argosy"))
            sql = client.read_until("Z")[-8:]
        with closing(HTTPConnection("127.0.0.1", etcd)) as connection:
            connection.request("POST", "/v3/kv/range", '{"key": "YQ=="}')
            keys = connection.getresponse().status
        pages = [fetch(HTTPConnection("127.0.0.1", http), each)[0] for each in ("/", "/metrics", "/health/live")]
        return sql, keys, pages, CliRunner().invoke(main, ["put", "a", "b", "--connect", server.address])

    options = "--http=127.0.0.1:0", "--etcd-listen=127.0.0.1:0", f"--allow-user={ALLOWED}"
    with running_server(tmp_path, *options) as server, monkeypatch.context() as patch:
        http, etcd = (int(server.process.expect(rf'"{each}": ".*?:(\d+)"')[0]) for each in ("http", "etcd"))
        connect_as(ALLOWED, patch)
        sql, keys, pages, put = answers()
        assert (sql[-1], keys, pages, put.exit_code) == ("Z", 200, [200, 200, 200], 0)
        patch.undo()
        connect_as(STRANGER, patch)
        sql, keys, pages, put = answers()
        assert (sql, keys, pages) == ("E(28000)", 401, [401, 200, 200])
        assert put.exit_code and f"--allow-user {STRANGER}" in put.stderr


def change(db, edit):
    return db.runner.run(editing.change_rules(db.router, edit, 30.0))


@pytest.fixture
def protected(tmp_path):
    """A data directory whose access control was enabled without `--gateway-only`, and a backup of it."""
    with argosy.open(tmp_path / "data") as db:
        db.put("salary", "9000")
        change(db, lambda rules: editing.set_enabled(True, editing.add_user("root", (Grant("admin"),), "", rules)))
        db.backup(tmp_path / "backup")
    return tmp_path / "data"


def test_node_needs_tls_until_gateway_only_is_confirmed(protected, tmp_path):
    command = [*ARGOSY, "start", f"--data={protected}", "--listen=127.0.0.1:0"]
    refused = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert refused.returncode == 1 and "`argosy start --gateway-only`" in refused.stderr
    with argosy.open(protected) as db:
        assert db.get("salary") == b"9000"
    with running_server(tmp_path, "--gateway-only") as server:
        wait_for("the record", lambda: "--gateway-only" in cli("auth", "status", "--connect", server.address))
    with argosy.open(protected, listen="127.0.0.1:0") as db:
        change(db, lambda rules: rules.replace(checked_at="", max_age=60))  # as a client of an earlier release does
        db.backup(tmp_path / "confirmed")
    with argosy.open(tmp_path / "target", listen="127.0.0.1:0") as db:
        db.restore(tmp_path / "confirmed")
        assert not change(db, lambda rules: rules).needs_tls


def test_protected_backup_is_not_served_without_tls(protected, tmp_path):
    with argosy.open(tmp_path / "target", listen="127.0.0.1:0") as db:
        with pytest.raises(argosy.BackupError, match="--gateway-only"):
            db.restore(tmp_path / "backup")
        cli("auth", "user", "add", "root", "--role", "admin", "--connect", address_of(db))
        cli("auth", "enable", "--gateway-only", "--connect", address_of(db))
        db.restore(tmp_path / "backup")
    cli("restore", tmp_path / "backup", "--data", tmp_path / "restored")
    with pytest.raises(argosy.ArgosyError, match="--tls-dir"), argosy.open(tmp_path / "restored", listen="127.0.0.1:0"):
        pass


def test_node_without_a_replica_of_the_rules_stops_when_it_learns_them(tmp_path):
    with argosy.open(tmp_path / "first", listen="127.0.0.1:0") as db:
        change(db, lambda rules: editing.set_enabled(True, editing.add_user("root", (Grant("admin"),), "", rules)))
        command = [*ARGOSY, "start", f"--data={tmp_path}/second", "--listen=127.0.0.1:0", f"--join={address_of(db)}"]
        refused = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert refused.returncode == 1 and "`argosy start --gateway-only`" in refused.stderr
