"""A client's connection: dead addresses among its seeds, interruption, and a node that goes away."""

import os
import signal
import threading
import warnings

import pytest

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.node.base.coroutine import Sleep
from argosy.node.base.errors import AddressError, NodeError
from argosy.node.drivers.blocking import BlockingDriver
from argosy.node.protocol.events import Connected, Hello, PeerRole
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.ranges.placement.protocol.messages import GetTimestamps, TimestampsResponse
from argosy.runtime.remote import ClusterConnection


@pytest.fixture
def node(tmp_path):
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0") as db:
        yield db


def address_of(db):
    return db._runner.loop.transport._listener.address


def test_one_living_seed_is_enough(node):
    dead = [f"127.0.0.1:{port}" for port in free_ports(2)]
    with argosy.connect(f"{dead[0]}, {dead[1]}, {address_of(node)}") as db:
        db["a"] = b"1"
    assert node["a"] == b"1"


def test_all_seeds_dead_is_told_at_once():
    addresses = ",".join(f"127.0.0.1:{port}" for port in free_ports(2))
    with pytest.raises(AddressError, match=f"no node answers at {addresses}"), argosy.connect(addresses):
        pass


def test_who_is_missing_for_a_majority_is_named():
    connection = ClusterConnection("127.0.0.1:4480", None)
    routes = ((1, "one:1"), (2, "two:1"), (3, "three:1"))
    connection.step([Connected(7, Hello(PeerRole.NODE, b"c", 1, 1, "one:1", routes))])
    assert "Not reached: node 2 at two:1, node 3 at three:1. " in str(connection.no_response_error())
    connection.close()


def test_a_renewed_certificate_is_taken_for_the_next_link(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create_ca("authority")
    create_certificate("authority", "node")
    create_certificate("authority", "mine", "client", is_node=False, days=0)  # it has ended
    with argosy.open("data", listen="127.0.0.1:0", tls_dir="node") as node:
        connection = ClusterConnection(address_of(node), "mine")
        monkeypatch.chdir("/")
        create_certificate(tmp_path / "authority", tmp_path / "mine", "client", is_node=False)
        driver = BlockingDriver(connection)
        assert type(driver.run(connection.admin_request(GetTimestamps(1), 60.0))) is TimestampsResponse
        driver.close(connection.close)


def test_a_node_inside_a_program_takes_a_renewed_certificate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create_ca("authority")
    create_certificate("authority", "node", days=0)  # it has ended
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


def test_a_connection_outlives_an_interrupt_but_not_a_step_that_fails(node, monkeypatch):
    def interrupted():
        yield Sleep(0.0)
        signal.raise_signal(signal.SIGINT)
        try:
            yield Sleep(60.0)
        finally:
            ended.append(True)

    ended = []

    with argosy.connect(address_of(node)) as db:
        with pytest.raises(KeyboardInterrupt):
            db.runner.run(interrupted())
        assert ended
        db["a"] = b"1"
        with monkeypatch.context() as patched:
            patched.setattr(db.runner.engine.transport, "poll", lambda *_: 1 / 0)
            with pytest.raises(ZeroDivisionError):
                db.get("a")
        with pytest.raises(NodeError, match=r"ZeroDivisionError.*connect again"):
            db.get("a")
    with pytest.raises(NodeError, match="connect again"):
        db.get("a")


def test_threads_do_not_wait_for_each_other(node):
    with argosy.connect(address_of(node)) as db:
        waits, ends = threading.Event(), threading.Event()

        def held():
            waits.set()
            while not ends.is_set():
                yield Sleep(0.01)

        thread = threading.Thread(target=lambda: db.runner.run(held()))
        thread.start()
        assert waits.wait(60)
        db["a"] = b"1"
        assert node["a"] == b"1"
        ends.set()
        thread.join()
    with pytest.raises(NodeError, match="closed"):
        db.get("a")


def test_an_iteration_that_is_left_early_holds_nothing(node):
    node.batch((b"%04d" % number, b"x" * 1000) for number in range(3000))
    with argosy.connect(address_of(node)) as db:
        for _ in db.scan():
            break
        assert db["0001"] == b"x" * 1000


@pytest.mark.parametrize("embedded", [False, True])
def test_a_forked_child_is_refused_and_leaves_its_parent_alone(node, tmp_path, embedded):
    opening = argosy.open(tmp_path / "other") if embedded else argosy.connect(address_of(node))
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # of forking with threads, which is the point here
        with opening as db:
            db["a"] = b"1"
            child = os.fork()
            if child == 0:
                try:
                    db.get("a")
                except NodeError as error:
                    opening.__exit__(None, None, None)
                    os._exit(7 if "after the fork" in str(error) else 1)
                os._exit(0)
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
            assert db["a"] == b"1"
            db["a"] = b"2"
