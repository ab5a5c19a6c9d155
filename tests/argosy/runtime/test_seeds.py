"""Tests that a client whose addresses lead to different clusters reports them instead of choosing one."""

import asyncio
import socket
from contextlib import ExitStack

import pytest
import trio
from click.testing import CliRunner

import argosy
from argosy import dbapi
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind, Hello, PeerRole
from argosy.runtime import remote, seeds
from argosy.runtime.seeds import GRACE_SECONDS, SeedCheck
from tests.argosy.runtime.remote_support import address_of


@pytest.fixture(scope="module")
def clusters(tmp_path_factory):
    """Yield two single-node clusters, keyed by address."""
    with ExitStack() as stack:
        opened = [stack.enter_context(argosy.open(tmp_path_factory.mktemp("c"), listen="127.0.0.1:0")) for _ in "ab"]
        yield {address_of(db): db for db in opened}


@pytest.fixture
def long_grace_period(monkeypatch):
    monkeypatch.setattr(seeds, "GRACE_SECONDS", 60.0)


def sync_error(addresses):
    with pytest.raises(argosy.AddressError) as raised, argosy.connect(addresses):
        pass
    return str(raised.value)


def trio_error(addresses):
    with pytest.raises(argosy.AddressError) as raised:
        trio.run(argosy.connect(addresses).__aenter__)
    return str(raised.value)


def asyncio_error(addresses):
    with pytest.raises(argosy.AddressError) as raised:
        asyncio.run(argosy.connect(addresses).__aenter__())
    return str(raised.value)


def dbapi_error(addresses):
    with pytest.raises(dbapi.OperationalError) as raised:
        dbapi.connect(addresses)
    return str(raised.value)


def cli_error(addresses):
    result = CliRunner().invoke(main, ["split", "m", "--connect", addresses])
    assert result.exit_code == 1
    return result.output


@pytest.mark.parametrize("error_of", [sync_error, trio_error, asyncio_error, dbapi_error, cli_error])
def test_every_client_names_both_clusters(clusters, long_grace_period, error_of):
    first, second = clusters
    error = error_of(f"{first},127.0.0.1:{free_ports(1)[0]},{second}")
    for address in clusters:
        assert f"cluster {remote.probe_node(address, None, 60.0).cluster.hex()[:8]} at {address}" in error


def test_aliases_and_a_refused_address_are_not_a_conflict(clusters, long_grace_period):
    address = next(iter(clusters))
    with argosy.connect(f"127.0.0.1:{free_ports(1)[0]},{address},{address.replace('127.0.0.1', 'localhost')}") as db:
        db["key"] = b"value"
    assert clusters[address]["key"] == b"value"


def test_silent_address_does_not_prevent_connecting(clusters):
    address = next(iter(clusters))
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        argosy.connect(f"127.0.0.1:{silent.getsockname()[1]},{address}") as db,
    ):
        db["silent"] = b"value"
    assert clusters[address]["silent"] == b"value"


class FakeTransport:
    """A transport that numbers its connections 1, 2, ... in the order of the dials."""

    def __init__(self):
        self.dialed, self.disconnected = [], []
        self.disconnect = self.disconnected.append

    def dial(self, node, address, now):
        self.dialed.append(node)
        return len(self.dialed)


def connected(conn_id, cluster=b"\xaa"):
    return Connected(conn_id, Hello(PeerRole.NODE, cluster, conn_id, 1, "", ()))


def test_first_answering_seed_is_used_once_all_have_responded():
    transport = FakeTransport()
    check = SeedCheck(["a:1", "b:1", "c:1"], transport, 0.0)
    assert check.filter([connected(3), connected(2)], 0.001) == []
    assert check.filter([Disconnected(-1, transport.dialed[0])], 0.002) == [connected(2)]
    assert transport.disconnected == [3]
    frame = Frame(2, FrameKind.REPLIES, ())
    assert check.filter([Disconnected(3, 3), frame], 0.003) == [frame]
    assert check.finished


@pytest.mark.parametrize(("first_answer", "deadline"), [(0.001, 0.001 + GRACE_SECONDS), (1.0, 3.0)])
def test_late_seed_of_another_cluster_is_disconnected_and_logged(first_answer, deadline, caplog):
    transport = FakeTransport()
    check = SeedCheck(["a:1", "b:1"], transport, 0.0)
    assert check.filter([connected(2)], first_answer) == []
    assert check.wake_at == deadline
    assert check.filter([], deadline) == [connected(2)]
    assert check.filter([connected(1, b"\xbb")], 4.0) == []
    assert transport.disconnected == [1]
    assert "cluster bb at a:1; cluster aa at b:1" in caplog.text
