"""The helpers that test_logins.py shares with other tests."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from types import SimpleNamespace

import psycopg
import pytest
import trio

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.base.context import open_gateway
from argosy.gateway.postgres import server as server_module
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.ranges.placement.protocol.access import Grant
from argosy.runtime.postgres_defaults import set_postgres_defaults
from argosy.txn.access import editing
from argosy.txn.access.passwords import derive_verifier
from tests.argosy.runtime.remote_support import address_of

PASSWORD = "sécret pass"
VERIFIER = derive_verifier(PASSWORD.encode(), b"0123456789abcdef").to_text()


class Node:
    """An embedded node with TLS, whose gateways log into `lines`."""

    def __init__(self, db, directory):
        self.db, self.tls_dir, self.lines, self.port = db, directory, [], 0

    def change(self, edit, *arguments):
        self.db.runner.run(editing.change_rules(self.db.router, partial(edit, *arguments), 30.0))

    def connect(self, user="root", password=PASSWORD, **options):
        options = {"dbname": "argosy", "sslmode": "verify-full", "sslrootcert": str(self.tls_dir / "ca.crt"), **options}
        return psycopg.connect(
            host="127.0.0.1", port=self.port, user=user, password=password, autocommit=True, **options
        )

    def refusal(self, *arguments, **options):
        with pytest.raises(psycopg.OperationalError) as caught:
            self.connect(*arguments, **options).close()
        return str(caught.value)

    @contextmanager
    def gateway(self):
        config = GatewayConfig(1, address_of(self.db), os.getpid(), "", str(self.tls_dir), False, False, {}, [])
        write, tokens, scope = lambda *words, **facts: self.lines.append(f"{words} {facts}"), [], trio.CancelScope()

        async def serve():
            tokens.append(trio.lowlevel.current_trio_token())
            with open_gateway(config, SimpleNamespace(info=write, warning=write, error=write)) as gateway, scope:
                await server_module.serve(gateway, listener)

        with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(1) as pool:
            self.port, done = listener.getsockname()[1], pool.submit(trio.run, serve)
            token = wait_for("the gateway", lambda: tokens)[0]
            try:
                yield
            finally:
                token.run_sync_soon(scope.cancel)
                done.result()
        assert not [each for each in self.lines if "internal error" in each or "pass'" in each or PASSWORD in each]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    root = tmp_path_factory.mktemp("logins")
    create_ca(root / "ca")
    create_certificate(root / "ca", root / "tls", hosts=["127.0.0.1"])
    with argosy.open(root / "data", listen="127.0.0.1:0", tls_dir=root / "tls") as db:
        opened = Node(db, root / "tls")
        opened.change(editing.add_user, "root", (Grant("admin"),), VERIFIER)
        yield opened


@contextmanager
def access_control(node):
    node.change(editing.set_enabled, True)
    try:
        yield
    finally:
        node.change(editing.set_enabled, False)


@contextmanager
def postgres_defaults(node, enabled):
    node.db.runner.run(set_postgres_defaults(node.db._core, enabled))
    try:
        yield
    finally:
        node.db.runner.run(set_postgres_defaults(node.db._core, False))


def fails(connection, statement):
    try:
        connection.execute(statement)
    except psycopg.Error as error:
        return error.sqlstate or "closed"
    return None


def refresh_grants(served):
    """Wait until the node knows all tables. It does not check the gateway's requests for the others (rule AC3)."""
    authority = served.db.runner.loop._store.access._authority
    assert served.db.runner.run(authority.grants.refresh(30.0))


def certificate(served, user, folder=None):
    directory = served.tls_dir.parent / (folder or user)
    create_certificate(served.tls_dir.parent / "ca", directory, "client", False, user=user)
    return directory


def client(served, user, folder=None):
    return argosy.connect(address_of(served.db), tls_dir=certificate(served, user, folder))
