"""Tests that `argosy.open(join=...)` retries for a bounded time, unless the failure is permanent."""

import logging
import socketserver
import threading
from contextlib import ExitStack
from math import inf, nan

import anyio
import anyio.lowlevel
import pytest

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.runtime import join
from argosy.runtime.join import JoinPending, JoinRetries
from tests.argosy.event_loops import on_each_loop
from tests.argosy.runtime.remote_support import address_of

ANY_PORT = "127.0.0.1:0"


@pytest.fixture
def address():
    return f"127.0.0.1:{free_ports(1)[0]}"


@pytest.fixture
def no_retry(monkeypatch):
    monkeypatch.setattr(JoinRetries, "pause_after", lambda _, failure: pytest.fail(f"retried after: {failure}"))


def enter(context, api):
    """Open the database with the sync API, or under asyncio or trio, and return the value of "key"."""

    async def use():
        async with context as db:
            return await db.get("key")

    if api != "sync":
        return anyio.run(use, backend=api)
    with context as db:
        return db.get("key")


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("api", ["sync", "asyncio", "trio"])
def test_join_times_out_and_logs_its_reason_once(tmp_path, address, caplog, api):
    with pytest.raises(argosy.AddressError, match=rf"could not join within 1 s .*{address}: Connection refused"):
        enter(argosy.open(tmp_path, listen=ANY_PORT, join=address, join_seconds=1), api)
    assert len(caplog.messages) <= 1


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("api", ["sync", "asyncio", "trio"])
def test_join_succeeds_when_the_cluster_starts_later(tmp_path, address, monkeypatch, api):
    def start_cluster(retries, failure):
        if not clusters and retries._seconds:
            clusters.append(stack.enter_context(argosy.open(tmp_path / "first", listen=address)))
            clusters[0]["key"] = b"value"
        return pause_after(retries, failure)

    clusters, pause_after = [], JoinRetries.pause_after
    monkeypatch.setattr(JoinRetries, "pause_after", start_cluster)
    with ExitStack() as stack:
        assert enter(argosy.open(tmp_path / "second", listen=ANY_PORT, join=address), api) == b"value"


@on_each_loop
async def test_other_tasks_run_during_the_wait_and_can_cancel_it(tmp_path, address, caplog):
    async def wait_forever():
        async with argosy.open(tmp_path, listen=ANY_PORT, join=address, join_seconds=inf):
            pytest.fail("there is no cluster to join")

    async with anyio.create_task_group() as group:
        group.start_soon(wait_forever)
        while not caplog.messages:
            await anyio.lowlevel.checkpoint()
        group.cancel_scope.cancel()


@pytest.mark.sampled(every=2)
@on_each_loop
async def test_node_joins_through_a_node_of_the_same_event_loop(tmp_path, address):
    """The first node can answer only if the attempt to join does not block the loop."""
    async with argosy.open(tmp_path / "first", listen=address) as first:
        await first.put("key", "value")
        async with argosy.open(tmp_path / "second", listen=ANY_PORT, join=address) as second:
            assert await second.get("key") == b"value"


def test_reason_is_logged_when_new_and_then_every_minute(monkeypatch, caplog):
    now = 0.0
    monkeypatch.setattr(join.Clock, "now", lambda _: now)
    retries, pauses = JoinRetries(inf), []
    for now, reason in [(0, "refused"), (1, "refused"), (2, "silent"), (3, "refused"), (59, "silent"), (61, "refused")]:  # noqa: B007
        pauses.append(retries.pause_after(JoinPending(reason)))
    assert caplog.record_tuples == [
        ("argosy", logging.WARNING, f"waiting to join the cluster: {reason}")
        for reason in ("refused", "silent", "refused")
    ]
    assert pauses == [0.1, 0.2, 0.4, 0.8, 1.0, 1.0]


def test_certificate_from_another_ca_fails_immediately(tmp_path, no_retry):
    for name in ("ours", "theirs"):
        create_ca(tmp_path / f"{name}-ca")
        create_certificate(tmp_path / f"{name}-ca", tmp_path / name)
    with (
        argosy.open(tmp_path / "first", listen=ANY_PORT, tls_dir=tmp_path / "theirs") as first,
        pytest.raises(argosy.AddressError, match="cannot verify the peer's certificate"),
    ):
        enter(argosy.open(tmp_path / "new", listen=ANY_PORT, join=address_of(first), tls_dir=tmp_path / "ours"), "sync")


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    ("theirs", "ours", "hint"), [("tls", None, "uses TLS, set --tls-dir"), (None, "tls", "does not use TLS, omit")]
)
def test_tls_on_only_one_side_fails_immediately(tmp_path, no_retry, monkeypatch, theirs, ours, hint):
    monkeypatch.setattr(join, "DIAGNOSIS_SECONDS", 60.0)
    monkeypatch.chdir(tmp_path)
    create_ca("ca")
    create_certificate("ca", "tls")
    with argosy.open("first", listen=ANY_PORT, tls_dir=theirs) as first, pytest.raises(argosy.AddressError, match=hint):
        enter(argosy.open("new", listen=ANY_PORT, join=address_of(first), tls_dir=ours), "sync")


def test_proxy_that_closes_connections_is_retried(tmp_path):
    with socketserver.TCPServer(("127.0.0.1", 0), lambda connection, *_: connection.recv(4096)) as proxy:
        thread = threading.Thread(target=proxy.serve_forever, args=(0.01,))
        thread.start()
        try:
            with pytest.raises(JoinPending, match="the other side closed it"):
                address = f"127.0.0.1:{proxy.server_address[1]}"
                enter(argosy.open(tmp_path, listen=ANY_PORT, join=address, join_seconds=0), "sync")
        finally:
            proxy.shutdown()
            thread.join()


def test_addresses_of_two_clusters_fail_immediately(tmp_path, no_retry, monkeypatch):
    monkeypatch.setattr("argosy.runtime.seeds.GRACE_SECONDS", 60.0)
    with (
        argosy.open(tmp_path / "a", listen=ANY_PORT) as a,
        argosy.open(tmp_path / "b", listen=ANY_PORT) as b,
        pytest.raises(argosy.AddressError, match="2 different clusters"),
    ):
        enter(argosy.open(tmp_path / "new", listen=ANY_PORT, join=f"{address_of(a)},{address_of(b)}"), "sync")


@pytest.mark.parametrize("seconds", [-1, nan, "10", None])
def test_join_seconds_must_be_a_duration(tmp_path, seconds):
    with pytest.raises(ValueError, match="join_seconds must be a number of seconds"):
        argosy.open(tmp_path, join_seconds=seconds)
