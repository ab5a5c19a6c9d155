"""Unexpected errors in a gateway: each ends only its request or connection, and is logged.

All three protocols run in one thread here, so that a test can plant the errors.
"""

import logging
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.client import HTTPConnection
from types import SimpleNamespace

import pytest
import trio

import argosy
from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for
from argosy.gateway.base import containment
from argosy.gateway.base.channel import Channel
from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.base.context import open_gateway
from argosy.gateway.etcd import cluster, dispatcher
from argosy.gateway.etcd import server as etcd_server
from argosy.gateway.http import server as http_server
from argosy.gateway.http.console.feed import ConsoleFeed
from argosy.gateway.http.metrics import MetricsPage
from argosy.gateway.postgres import server as postgres_server
from argosy.gateway.postgres.backend import Backend
from argosy.gateway.postgres.connection import Connection
from argosy.gateway.postgres.framing import MessageQueue
from argosy.gateway.rpc import server as rpc_server
from argosy.gateway.rpc.grpc import GrpcCall
from argosy.node.base.pinned_path import for_child
from argosy.sql.postgres.session import PostgresSession
from argosy.txn.access import follower
from argosy.txn.client.database import KvDatabase
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.leases.client import LeaseClient
from argosy.txn.leases.renewal import Renewer
from argosy.txn.watch.buffer import ChangeBuffer
from argosy.txn.watch.client import KvWatch
from argosy.txn.watch.hub import WatchHub
from tests.argosy.gateway.postgres import wire
from tests.argosy.runtime.remote_support import address_of
from tests.live.etcd.grpc_client import GrpcClient, GrpcError
from tests.live.gateway_support import fetch

SERVERS = {"pg": postgres_server, "etcd": etcd_server, "http": http_server}
INTERNAL = 13


class Gateways(logging.Handler):
    """The running servers. `lines` has what they have logged."""

    def __init__(self):
        super().__init__()
        self.lines, self.ports = [], {}

    def emit(self, record):
        self.lines.append(repr(record.exc_info))

    def write(self, event, **facts):
        self.lines.append(f"{event} {facts}")

    def get(self, name, path):
        return fetch(HTTPConnection("127.0.0.1", self.ports[name], timeout=START_SECONDS_MAX), path)[0]


def ask(client, text):
    client.send(wire.query(text))
    return client.read_until("Z")


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    gateways, tokens, scope, directory = Gateways(), [], trio.CancelScope(), tmp_path_factory.mktemp("node")

    async def serve(config, listeners):
        tokens.append(trio.lowlevel.current_trio_token())
        log = SimpleNamespace(info=gateways.write, warning=gateways.write, error=gateways.write)
        with open_gateway(config, log) as gateway, scope:
            async with trio.open_nursery() as nursery:
                for name, listener in listeners.items():
                    nursery.start_soon(SERVERS[name].serve, gateway, listener)

    with ExitStack() as stack:
        stack.enter_context(pytest.MonkeyPatch.context()).setattr(containment, "RETRY_SECONDS", 0.01)
        logging.getLogger("argosy.gateway").addHandler(gateways)
        stack.callback(logging.getLogger("argosy.gateway").removeHandler, gateways)
        db = stack.enter_context(argosy.open(directory, listen="127.0.0.1:0"))
        listeners = {name: stack.enter_context(socket.create_server(("127.0.0.1", 0))) for name in SERVERS}
        gateways.ports = {name: each.getsockname()[1] for name, each in listeners.items()}
        config = GatewayConfig(1, address_of(db), 0, for_child(directory)[0], None, False, False, {}, [])
        done = stack.enter_context(ThreadPoolExecutor(1)).submit(trio.run, serve, config, listeners)
        token = wait_for("the gateway", lambda: tokens)[0]
        try:
            yield gateways
        finally:
            if not done.done():
                token.run_sync_soon(scope.cancel)
            done.result()


@pytest.fixture
def gateways(running):
    """The servers, with a client of each protocol that must survive the test."""
    with wire.Client(running.ports["pg"]) as sql, GrpcClient(running.ports["etcd"]) as etcd:
        assert etcd.call("Range", key=b"none").count == 0
        yield running
        assert ask(sql, "SELECT count(*) FROM pg_class") == "TDCZ" and etcd.call("Range", key=b"none").count == 0
        assert running.get("http", "/health/live") == 200


@pytest.fixture
def plant(gateways, monkeypatch, internal_errors):
    """Return a function that makes the next call of an attribute raise. At the end, the error must be in the log."""
    kinds = []

    def plant(owner, name, kind=MemoryError, when=lambda *_: True):
        original = getattr(owner, name)

        def fail_once(*arguments, **options):
            if not when(*arguments):
                return original(*arguments, **options)
            setattr(owner, name, original)
            raise kind

        kinds.append(kind)
        monkeypatch.setattr(owner, name, fail_once)
        return lambda: getattr(owner, name) is original

    gateways.lines.clear()
    yield plant
    for kind in kinds:
        wait_for(f"{kind.__name__} in the log", lambda kind=kind: kind.__name__ in str(gateways.lines))


@pytest.mark.parametrize(("kind", "state"), [(MemoryError, "53200"), (RecursionError, "54001"), (KeyError, "XX000")])
def test_error_in_a_statement_ends_the_statement(gateways, plant, kind, state):
    with wire.Client(gateways.ports["pg"]) as client:
        plant(PostgresSession, "execute", kind)
        assert ask(client, "SELECT 1") == f"E({state})Z"
        assert ask(client, "SELECT 1") == "TDCZ"


@pytest.mark.parametrize(("owner", "name"), [(MessageQueue, "feed"), (Backend, "process")])
def test_connection_ends_even_if_its_error_cannot_be_sent(gateways, plant, owner, name):
    with wire.Client(gateways.ports["pg"]) as client:
        assert ask(client, "SELECT 1") == "TDCZ"
        plant(Backend, "farewell", KeyError)
        plant(owner, name)
        assert ask(client, "SELECT 1") == ""


@pytest.mark.parametrize(("protocol", "owner"), [("pg", Channel), ("etcd", rpc_server._Client)])
def test_error_in_accepting_a_connection_ends_that_one(gateways, plant, protocol, owner):
    plant(owner, "__init__")
    with socket.create_connection(("127.0.0.1", gateways.ports[protocol]), START_SECONDS_MAX) as client:
        assert client.recv(1) == b""


def test_error_in_the_periodic_check_of_a_connection_ends_that_one(gateways, plant):
    with wire.Client(gateways.ports["pg"]) as client:
        key = dict(client.messages)["K"]
        assert ask(client, "SELECT 1") == "TDCZ"
        plant(Connection, "check_access", when=lambda connection: connection.key == key)
        assert client.read_until() == "E(XX000)"


@pytest.mark.parametrize(("owner", "name"), [(LeaseClient, "grant"), (KvDatabase, "delete"), (Renewer, "_run_round")])
def test_advisory_locks_outlast_an_error_in_their_background_work(gateways, plant, owner, name):
    with wire.Client(gateways.ports["pg"]) as client, wire.Client(gateways.ports["pg"]) as other:
        has_failed = plant(owner, name)
        answer = ask(client, "SELECT pg_advisory_xact_lock(1)")
        assert answer in ("TDCZ", "E(53200)Z") and wait_for("the error", has_failed)
        assert ask(other, "SELECT pg_advisory_xact_lock(1)") == "TDCZ"
    if owner is Renewer:
        wait_for("the next round", plant(owner, name))


@pytest.mark.parametrize(
    ("owner", "name"),
    [
        (dispatcher, "take_request"),
        (dispatcher, "reads_many_keys"),
        (EtcdStore, "put"),
        (GrpcCall, "_write"),
        (GrpcCall, "_end"),
    ],
)
def test_error_in_an_etcd_call_spares_its_connection(gateways, plant, owner, name):
    with GrpcClient(gateways.ports["etcd"]) as client:
        plant(owner, name, RecursionError)
        stream = client.start("Put", key=b"key")
        with pytest.raises(GrpcError) as caught:
            while stream.receive() is not None:
                pass
        assert caught.value.args[0] == INTERNAL
        assert client.call("Put", key=b"key").header.revision


def open_watch(client, key):
    stream = client.open("Watch")
    stream.send(create_request={"key": key})
    assert stream.receive().created
    return stream


@pytest.mark.parametrize(("owner", "name"), [(KvWatch, "plan"), (ChangeBuffer, "accept"), (KvWatch, "deliver")])
def test_error_in_a_watch_spares_the_other_watches(gateways, plant, owner, name):
    with GrpcClient(gateways.ports["etcd"]) as client:
        failing, other = open_watch(client, b"failing"), open_watch(client, b"other")
        plant(owner, name, when=lambda watch, *_: b"failing" in watch._start)
        client.call("Put", key=b"failing")
        with pytest.raises(GrpcError, match="internal error"):
            while failing.receive():
                pass
        client.call("Put", key=b"other")
        assert other.receive().events[0].kv.key == b"other"


@pytest.mark.parametrize("name", ["_plan_due", "_on_answer"])
def test_error_in_the_shared_work_of_watches_ends_them_and_new_ones_work(gateways, plant, name):
    with GrpcClient(gateways.ports["etcd"]) as client:
        failing = open_watch(client, b"shared")
        plant(WatchHub, name)
        client.call("Put", key=b"shared")
        with pytest.raises(GrpcError, match="internal error"):
            while failing.receive():
                pass
        again = open_watch(client, b"shared")
        client.call("Put", key=b"shared")
        assert again.receive().events


def test_error_in_an_http_request_is_answered(gateways, plant):
    plant(MetricsPage, "__call__")
    assert gateways.get("http", "/metrics") == 500
    plant(EtcdStore, "range", KeyError)
    assert gateways.get("etcd", "/health") == 503


def test_background_tasks_go_on_after_an_error(gateways, plant):
    assert gateways.get("http", "/api/overview") == 200
    for _ in range(2):
        places = (ConsoleFeed, "_poll_status", KeyError), (cluster, "GetRoutes", IndexError)
        for has_failed in [plant(*each) for each in (*places, (follower, "GetAccessRules", ZeroDivisionError))]:
            wait_for("the task to run", has_failed)
