"""The startup of connections: TLS, passwords, roles and limits. The gateway runs in a thread, to allow patches."""

import socket
import ssl
from math import inf

import pytest
from click.testing import CliRunner

from argosy.bench.harness.cluster import wait_for
from argosy.cli import main
from argosy.gateway.access.logins import FREE_FAILURES_PER_NAME
from argosy.gateway.base.channel import Channel
from argosy.gateway.postgres import databases
from argosy.gateway.postgres import server as server_module
from argosy.node.base.coroutine import Sleep
from argosy.ranges.placement.protocol.access import Grant
from argosy.txn.access import editing
from argosy.txn.access.follower import RulesFollower
from argosy.txn.protocol.errors import Unavailable
from tests.argosy.gateway.postgres import wire
from tests.live.postgres.logins_support import VERIFIER, access_control, fails, postgres_defaults
from tests.live.postgres.logins_support import node as node

SSL_REQUEST, GSSENC_REQUEST = wire.packet(80877103), wire.packet(80877104)


def test_public_address_needs_tls_even_with_insecure(tmp_path):
    arguments = ["start", f"--data={tmp_path}/data", "--listen=127.0.0.1:0", "--pg-listen=0.0.0.0:0", "--insecure"]
    result = CliRunner().invoke(main, arguments)
    assert result.exit_code and "--pg-listen: other machines can reach 0.0.0.0:0; pass --tls-dir" in result.stderr
    assert not list(tmp_path.iterdir())


def test_public_listener_needs_tls_and_a_password_without_access_control(node, monkeypatch):
    monkeypatch.setattr(server_module, "is_loopback", lambda host: False)
    with node.gateway():
        assert "requires TLS" in node.refusal(sslmode="disable")
        assert "no password supplied" in node.refusal(password="")
        for binding in ("require", "disable"):
            with node.connect(channel_binding=binding) as connection:
                assert connection.execute("SELECT current_user").fetchone() == ("root",)
        wrong, unknown = node.refusal("root", "wrong"), node.refusal("toor")
        assert "password authentication failed" in wrong and wrong.replace('"root"', '"toor"') == unknown
        for _ in range(FREE_FAILURES_PER_NAME):
            node.refusal("root", "wrong")
        wait_for("the throttle", lambda: "too many failed logins" in node.refusal("root", "wrong"))


def test_user_has_its_password_and_its_rights_without_access_control(node):
    node.change(editing.add_user, "viewer", (Grant("read", "sql"),), "")
    with node.gateway(), node.connect("anyone", "") as operator:
        operator.execute(f"CREATE TABLE pay AS SELECT 1; CREATE USER intern PASSWORD '{VERIFIER}'; CREATE ROLE staff")
        assert "password authentication failed" in node.refusal("intern", "wrong")
        assert "not permitted to log in" in node.refusal("staff", "")
        with node.connect("intern") as intern, node.connect("viewer", "") as viewer:
            for each in ("TABLE pay", "DROP TABLE pay", "ALTER USER intern SUPERUSER"):
                assert fails(intern, each) == "42501"
            assert not fails(viewer, "TABLE pay")
            assert fails(viewer, "DELETE FROM pay") == fails(viewer, "CREATE USER x") == "42501"
            with access_control(node):
                wait_for("the end of the login without a password", lambda: fails(viewer, "SELECT 1"))
                assert not fails(intern, "SELECT 1")


def test_login_waits_for_a_user_that_was_just_created(node, monkeypatch):
    def lagging(self, timeout):
        is_held.clear()
        yield from catch_up(self, timeout)

    def polls(self):
        while is_held:
            yield Sleep(0.01)
        yield from run(self)

    def current_but_held(self):
        self.rules, self._valid_until = before, inf
        return polls(self)

    before = node.db.runner.run(editing.read_rules(node.db.router, 30.0))
    node.change(editing.add_user, "newcomer", (), VERIFIER)
    catch_up, run, is_held = RulesFollower.catch_up, RulesFollower.run, [True]
    monkeypatch.setattr(RulesFollower, "run", current_but_held)
    monkeypatch.setattr(RulesFollower, "catch_up", lagging)
    with node.gateway():
        assert "password authentication failed" in node.refusal("newcomer", "wrong")


def test_other_account_needs_a_password(node, monkeypatch):
    monkeypatch.setattr(Channel, "account_refusal", lambda *_: "another account")
    with node.gateway():
        assert "another account" in node.refusal("anyone")
        node.connect().close()


def test_login_is_refused_if_its_settings_cannot_be_read(node, monkeypatch):
    def fail(_):
        raise Unavailable("no quorum")

    with node.gateway():
        node.connect().close()
        monkeypatch.setattr(databases, "read_login_settings", fail)
        assert 'cannot look up the database "argosy": no quorum' in node.refusal()


def test_roles_apply_to_open_connections(node):
    reading, writing = (Grant("read", "sql"),), (Grant("write", "sql"),)
    node.change(editing.add_user, "clerk", reading, VERIFIER)
    node.change(editing.add_user, "keys", (Grant("write", "prefix", b""),), VERIFIER)
    with node.gateway(), node.connect("anyone", "") as anonymous:
        anonymous.execute("CREATE TABLE notes (id serial PRIMARY KEY); INSERT INTO notes DEFAULT VALUES")
        with access_control(node):
            wait_for("the end of the anonymous connection", lambda: fails(anonymous, "SELECT 1"))
            assert anonymous.closed and "no password supplied" in node.refusal(password="", sslmode="disable")
            with node.connect("keys") as keys, node.connect("clerk") as clerk:
                wait_for("the node to enforce roles", lambda: fails(keys, "SELECT * FROM notes") == "42501")
                assert clerk.execute("SELECT * FROM notes").fetchall() == [(1,)]
                assert fails(clerk, "DELETE FROM notes") == fails(clerk, "DROP TABLE notes") == "42501"
                assert fails(keys, "SELECT relname FROM pg_class") == "42501"
                node.change(editing.grant_roles, "clerk", writing)
                wait_for("the new role", lambda: not fails(clerk, "INSERT INTO notes DEFAULT VALUES"))
                node.change(editing.remove_user, "clerk")
                wait_for("the end of the connection", lambda: fails(clerk, "SELECT 1") and clerk.closed)


@pytest.mark.parametrize("has_defaults", [False, True])
def test_user_who_cannot_write_takes_no_lock(node, has_defaults):
    name, table = f"auditor{has_defaults:d}", f"ledger{has_defaults:d}"
    node.change(editing.add_user, name, (Grant("read", "sql"),), VERIFIER)
    with (
        postgres_defaults(node, has_defaults),
        access_control(node),
        node.gateway(),
        node.connect(dbname="argosy") as owner,
        node.connect(name, dbname="argosy") as auditor,
    ):
        owner.execute(f"CREATE TABLE {table} AS SELECT 1 AS n")
        wait_for("the node to enforce roles", lambda: fails(auditor, f"DELETE FROM {table}") == "42501")
        for clause in ("FOR UPDATE", "FOR KEY SHARE", "FOR UPDATE SKIP LOCKED"):
            auditor.execute("BEGIN")
            assert fails(auditor, f"SELECT n FROM {table} {clause}") == "42501"
            assert owner.execute(f"SELECT n FROM {table} FOR UPDATE NOWAIT").fetchall() == [(1,)]
            auditor.execute("COMMIT")


@pytest.mark.parametrize(
    ("sent", "answer"),
    [
        (wire.startup(2 << 16, user="a"), "E(0A000)"),
        (wire.startup(database="a"), "E(28000)"),
        (wire.startup(user="a"), "E(3D000)"),
        (wire.startup(user="a", replication="database"), "E(0A000)"),
        (wire.startup(user="argosy", options="-c no_such_setting=1"), "E(42704)"),
        (wire.packet(3 << 16, b"user\0a"), "E(08P01)"),
        (wire.packet(3 << 16, b"user\0caf\xe9\0\0"), "E(22021)"),
        (b"GET / HTTP/1.1\r\n\r\n", "E(08P01)"),
        (SSL_REQUEST + wire.startup(user="a"), "E(08P01)"),
    ],
)
def test_bad_startup_is_refused(server, sent, answer):
    with wire.Client(server.port, log_in=False) as client:
        client.send(sent)
        assert client.read_until() == answer


def test_unavailable_features_are_negotiated_away(server):
    with wire.Client(server.port, log_in=False) as client:
        for request in (GSSENC_REQUEST, SSL_REQUEST):
            client.send(request)
            assert client.input.read(1) == b"N"
        client.send(wire.startup((3 << 16) + 2, user="argosy", options="-c application_name=x", **{"_pq_.new": "1"}))
        assert client.read_until("Z").startswith("vR")
        assert client.messages[0][1] == b"\0\3\0\0\0\0\0\1_pq_.new\0"
        assert ("S", b"application_name\0x\0") in client.messages


@pytest.mark.parametrize("parameter", [b"application_name\0caf\xe9", b"options\0-c application_name=caf\xe9"])
def test_application_name_may_be_in_any_encoding(server, parameter):
    with wire.Client(server.port, log_in=False) as client:
        client.send(wire.packet(3 << 16, b"user\0argosy\0%b\0\0" % parameter))
        assert client.read_until("Z").endswith("Z")
        assert ("S", b"application_name\0caf?\0") in client.messages


def test_cancel_request_over_tls_ends_with_a_clean_shutdown(node):
    context = ssl.create_default_context(cafile=node.tls_dir / "ca.crt")
    with node.gateway(), socket.create_connection(("127.0.0.1", node.port)) as plain:
        plain.sendall(SSL_REQUEST)
        assert plain.recv(1) == b"S"
        with context.wrap_socket(plain, server_hostname="127.0.0.1", suppress_ragged_eofs=False) as secure:
            secure.sendall(wire.packet(80877102, bytes(8)))
            assert secure.recv(1) == b""


@pytest.mark.parametrize(("protocols", "answer"), [(["postgresql"], b"R"), (["h2"], b"E")])
def test_direct_tls_needs_alpn(node, protocols, answer):
    context = ssl.create_default_context(cafile=node.tls_dir / "ca.crt")
    context.set_alpn_protocols(protocols)
    with (
        node.gateway(),
        context.wrap_socket(socket.create_connection(("127.0.0.1", node.port)), server_hostname="127.0.0.1") as secure,
    ):
        secure.sendall(wire.startup(user="argosy"))
        assert secure.recv(1) == answer


def test_connections_are_bounded_and_told_of_a_shutdown(node, monkeypatch):
    monkeypatch.setattr(server_module, "CONNECTIONS_MAX", 1)
    monkeypatch.setattr(server_module, "STARTING_MAX", 1)
    with node.gateway():
        admitted = wire.Client(node.port)
        with wire.Client(node.port, log_in=False) as silent:
            silent.send(GSSENC_REQUEST)
            assert silent.input.read(1) == b"N"
            assert "too many clients" in node.refusal()
            assert silent.read_until() == ""
        monkeypatch.setattr(server_module, "STARTUP_SECONDS", 0.01)
        with wire.Client(node.port, log_in=False) as silent:
            assert silent.read_until() == ""
    with admitted:
        assert admitted.read_until() == "E(57P01)"
