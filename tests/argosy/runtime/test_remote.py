"""Tests of a client's connection: dead seed addresses, certificate renewal, interrupts, threads and forks."""

import os
import signal
import threading
import time
import warnings
from concurrent.futures import ThreadPoolExecutor

import pytest

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.cli.support import target
from argosy.node.base.coroutine import Sleep
from argosy.node.base.errors import AddressError, NodeError
from argosy.node.drivers.blocking import BlockingDriver
from argosy.node.protocol.events import Connected, Hello, PeerRole
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.ranges.placement.protocol.messages import GetTimestamps, TimestampsResponse
from argosy.runtime.remote import ClusterConnection
from tests.argosy.runtime.remote_support import address_of


@pytest.fixture
def node(tmp_path):
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0") as db:
        yield db


def test_one_live_seed_is_enough(node):
    dead = [f"127.0.0.1:{port}" for port in free_ports(2)]
    with argosy.connect(f"{dead[0]}, {dead[1]}, {address_of(node)}") as db:
        db["a"] = b"1"
    assert node["a"] == b"1"


@pytest.mark.parametrize("count", [1, 2])
def test_connect_fails_after_its_timeout_when_all_seeds_are_dead(count):
    addresses, started_at = ",".join(f"127.0.0.1:{port}" for port in free_ports(count)), time.monotonic()
    with pytest.raises(AddressError, match=f"no node answers at {addresses}: Connection refused"):
        argosy.connect(addresses, timeout=0.5)
    assert time.monotonic() - started_at >= 0.5


@pytest.mark.parametrize("count", [1, 2])
def test_connect_waits_for_a_node_that_starts_later(tmp_path, monkeypatch, count):
    addresses, refused = [f"127.0.0.1:{port}" for port in free_ports(count)], threading.Semaphore(0)
    monkeypatch.setattr(ClusterConnection, "_on_transport_event", lambda *_, **__: refused.release())
    with ThreadPoolExecutor(1) as pool:
        connecting = pool.submit(argosy.connect, addresses, timeout=60)
        assert all(refused.acquire(timeout=60) for _ in range(2 * count))
        with argosy.open(tmp_path / "data", listen=addresses[-1]) as node, connecting.result() as db:
            db["a"] = b"1"
            assert node["a"] == b"1"


def test_command_does_not_wait_for_a_node(monkeypatch):
    monkeypatch.setattr(target, "OPERATION_TIMEOUT_SECONDS", 3600.0)
    with pytest.raises(AddressError, match="name a running node"):
        target.Target(f"127.0.0.1:{free_ports(1)[0]}", None, None).open_database().__enter__()


def test_timeout_error_names_the_unreachable_nodes(monkeypatch):
    connection = ClusterConnection("one:1", None)
    monkeypatch.setattr(connection.transport, "dial", lambda *_: None)  # The addresses are made up.
    routes = ((1, "one:1"), (2, "two:1"), (3, "three:1"))
    connection.step([Connected(7, Hello(PeerRole.NODE, b"c", 1, 1, "one:1", routes))])
    assert "(unreachable: node 2 at two:1, node 3 at three:1); " in str(connection.no_response_error())
    connection.close()


def test_client_uses_a_renewed_certificate_for_new_connections(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create_ca("authority")
    create_certificate("authority", "node")
    create_certificate("authority", "mine", "client", is_node=False, days=0)  # Already expired.
    with argosy.open("data", listen="127.0.0.1:0", tls_dir="node") as node:
        connection = ClusterConnection(address_of(node), "mine")
        monkeypatch.chdir("/")
        create_certificate(tmp_path / "authority", tmp_path / "mine", "client", is_node=False)
        driver = BlockingDriver(connection)
        assert type(driver.run(connection.admin_request(GetTimestamps(1), 60.0))) is TimestampsResponse
        driver.close(connection.close)


def test_embedded_node_reloads_a_renewed_certificate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create_ca("authority")
    create_certificate("authority", "node", days=0)  # Already expired.
    create_certificate("authority", "mine", "client", is_node=False)
    with argosy.open("data", listen="127.0.0.1:0", tls_dir="node") as node:
        with (
            pytest.raises(AddressError, match="certificate has expired"),
            argosy.connect(address_of(node), tls_dir="mine"),
        ):
            pass
        monkeypatch.chdir("/")
        create_certificate(tmp_path / "authority", tmp_path / "node")
        with argosy.connect(address_of(node), tls_dir=tmp_path / "mine") as db:
            db["a"] = b"1"


def test_connection_survives_ctrl_c_but_not_a_failed_step(node, monkeypatch):
    def interrupted():
        yield Sleep(0.0)
        signal.raise_signal(signal.SIGINT)
        try:
            yield Sleep(60.0)
        finally:
            closed.append(True)

    closed = []

    with argosy.connect(address_of(node)) as db:
        with pytest.raises(KeyboardInterrupt):
            db.runner.run(interrupted())
        assert closed
        db["a"] = b"1"
        with monkeypatch.context() as patched:
            patched.setattr(db.runner.loop.transport, "poll", lambda *_: 1 / 0)
            with pytest.raises(ZeroDivisionError):
                db.get("a")
        with pytest.raises(NodeError, match=r"ZeroDivisionError.*connect again"):
            db.get("a")
    with pytest.raises(NodeError, match="connect again"):
        db.get("a")


def test_waiting_thread_does_not_block_other_threads(node):
    with argosy.connect(address_of(node)) as db:
        started, release = threading.Event(), threading.Event()

        def wait_for_release():
            started.set()
            while not release.is_set():
                yield Sleep(0.01)

        thread = threading.Thread(target=lambda: db.runner.run(wait_for_release()))
        thread.start()
        assert started.wait(60)
        db["a"] = b"1"
        assert node["a"] == b"1"
        release.set()
        thread.join()
    with pytest.raises(NodeError, match="closed"):
        db.get("a")


def test_abandoned_scan_does_not_block_later_reads(node):
    node.batch((b"%04d" % number, b"x" * 1000) for number in range(3000))
    with argosy.connect(address_of(node)) as db:
        for _ in db.scan():
            break
        assert db["0001"] == b"x" * 1000


def test_forked_child_of_an_embedded_node_is_rejected_without_affecting_its_parent(tmp_path):
    context = argosy.open(tmp_path / "other")
    with warnings.catch_warnings():
        # Python warns of forking with threads, which is what this test does on purpose.
        warnings.simplefilter("ignore", DeprecationWarning)
        with context as db:
            db["a"] = b"1"
            child = os.fork()
            if child == 0:
                try:
                    db.get("a")
                except NodeError as error:
                    context.__exit__(None, None, None)
                    os._exit(7 if "shared=True" in str(error) and "after the fork" in str(error) else 1)
                os._exit(0)
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
            assert db["a"] == b"1"
            db["a"] = b"2"
