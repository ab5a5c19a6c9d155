"""`argosy.open(join=...)` retries for a bounded time, unless the failure is permanent."""

import logging
import socketserver
import threading
from contextlib import ExitStack
from math import inf, nan

import pytest
import trio

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.runtime import join
from argosy.runtime.join import JoinPending, JoinRetries
from tests.argosy.runtime.test_remote import address_of

ANY_PORT = "127.0.0.1:0"


@pytest.fixture
def address():
    return f"127.0.0.1:{free_ports(1)[0]}"


@pytest.fixture
def no_retry(monkeypatch):
    monkeypatch.setattr(JoinRetries, "pause_after", lambda _, failure: pytest.fail(f"retried after: {failure}"))


def enter(opening, form):
    """Open the database in the given form, and return the value of "key"."""

    async def under_trio():
        async with opening as db:
            return await db.get("key")

    if form == "trio":
        return trio.run(under_trio)
    with opening as db:
        return db.get("key")


@pytest.mark.parametrize("form", ["plain", "trio"])
def test_the_wait_is_bounded_and_its_reason_is_logged_once(tmp_path, address, caplog, form):
    with pytest.raises(argosy.AddressError, match=rf"could not join within 1 s .*{address}: Connection refused"):
        enter(argosy.open(tmp_path, listen=ANY_PORT, join=address, join_seconds=1), form)
    assert len(caplog.messages) <= 1


@pytest.mark.parametrize("form", ["plain", "trio"])
def test_a_cluster_that_appears_during_the_wait_is_joined(tmp_path, address, monkeypatch, form):
    def start_cluster(retries, failure):
        if not clusters and retries._seconds:
            clusters.append(stack.enter_context(argosy.open(tmp_path / "first", listen=address)))
            clusters[0]["key"] = b"value"
        return pause_after(retries, failure)

    clusters, pause_after = [], JoinRetries.pause_after
    monkeypatch.setattr(JoinRetries, "pause_after", start_cluster)
    with ExitStack() as stack:
        assert enter(argosy.open(tmp_path / "second", listen=ANY_PORT, join=address), form) == b"value"


async def test_other_tasks_run_during_the_wait_and_can_cancel_it(tmp_path, address, caplog):
    async def wait_forever():
        async with argosy.open(tmp_path, listen=ANY_PORT, join=address, join_seconds=inf):
            pytest.fail("there is no cluster to join")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait_forever)
        while not caplog.messages:
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()


def test_a_reason_is_logged_when_it_is_new_and_then_once_a_minute(monkeypatch, caplog):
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


def test_a_certificate_of_another_authority_fails_at_once(tmp_path, no_retry):
    for name in ("ours", "theirs"):
        create_ca(tmp_path / f"{name}-ca")
        create_certificate(tmp_path / f"{name}-ca", tmp_path / name)
    with (
        argosy.open(tmp_path / "first", listen=ANY_PORT, tls_dir=tmp_path / "theirs") as first,
        pytest.raises(argosy.AddressError, match="certificate does not hold here"),
    ):
        enter(
            argosy.open(tmp_path / "new", listen=ANY_PORT, join=address_of(first), tls_dir=tmp_path / "ours"), "plain"
        )


@pytest.mark.parametrize(("theirs", "ours", "hint"), [("tls", None, "so must you"), (None, "tls", "uses no TLS")])
def test_tls_on_only_one_side_fails_at_once(tmp_path, no_retry, monkeypatch, theirs, ours, hint):
    monkeypatch.setattr(join, "DIAGNOSIS_SECONDS", 60.0)
    monkeypatch.chdir(tmp_path)
    create_ca("ca")
    create_certificate("ca", "tls")
    with argosy.open("first", listen=ANY_PORT, tls_dir=theirs) as first, pytest.raises(argosy.AddressError, match=hint):
        enter(argosy.open("new", listen=ANY_PORT, join=address_of(first), tls_dir=ours), "plain")


def test_a_proxy_that_closes_connections_is_retried(tmp_path):
    with socketserver.TCPServer(("127.0.0.1", 0), lambda connection, *_: connection.recv(4096)) as proxy:
        thread = threading.Thread(target=proxy.serve_forever, args=(0.01,))
        thread.start()
        try:
            with pytest.raises(JoinPending, match="the other side closed it"):
                address = f"127.0.0.1:{proxy.server_address[1]}"
                enter(argosy.open(tmp_path, listen=ANY_PORT, join=address, join_seconds=0), "plain")
        finally:
            proxy.shutdown()
            thread.join()


def test_addresses_of_two_clusters_fail_at_once(tmp_path, no_retry, monkeypatch):
    monkeypatch.setattr("argosy.runtime.seeds.GRACE_SECONDS", 60.0)
    with (
        argosy.open(tmp_path / "a", listen=ANY_PORT) as a,
        argosy.open(tmp_path / "b", listen=ANY_PORT) as b,
        pytest.raises(argosy.AddressError, match="2 different clusters"),
    ):
        enter(argosy.open(tmp_path / "new", listen=ANY_PORT, join=f"{address_of(a)},{address_of(b)}"), "plain")


@pytest.mark.parametrize("seconds", [-1, nan, "10", None])
def test_join_seconds_must_be_a_duration(tmp_path, seconds):
    with pytest.raises(ValueError, match="join_seconds must be a number of seconds"):
        argosy.open(tmp_path, join_seconds=seconds)
