"""A node under overload: admission control, the reply budget, clients that have gone, and surplus connections."""

import socket
from collections import Counter
from typing import Any

import pytest

from argosy.node.admission.requests import PERIOD_SECONDS, RequestAdmission
from argosy.node.base.codec import decode, encode
from argosy.node.base.config import (
    ADMITTED_BYTES_MAX,
    LARGE_COMMAND_BYTES,
    LARGE_COMMAND_LOAD_MAX,
    REPLY_BYTES_HARD_MAX,
    REPLY_BYTES_PER_CONNECTION_MAX,
    REPLY_BYTES_SOFT_MAX,
    REQUEST_COST_BYTES,
    SEND_STALL_SECONDS,
)
from argosy.node.protocol.events import Connected, Disconnected, Effects, Frame, FrameKind, LogSynced, SendBacklog
from argosy.node.protocol.messages import OVERLOADED, Done
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport import transport as link_module
from argosy.node.transport.descriptor_limits import HANDSHAKES_MIN, DescriptorBudget
from argosy.txn.protocol.replies import ReadResponse
from argosy.txn.requests.put import Put
from tests.node.raftstore.test_local_reads import COMMAND, GROUP, ONCE, STATED, Lone
from tests.node.support.loopback import LoopbackNetwork, client_hello, node_hello

MIB = 1 << 20
LARGE = ReadResponse(7, (bytes(MIB),))
PER_LINK = REPLY_BYTES_PER_CONNECTION_MAX // MIB


class Server(Lone):
    """A lone node whose reads return `value`."""

    def __init__(self, value: Any = LARGE) -> None:
        super().__init__()
        self.lead()
        self.value, self.evaluated = value, 0
        self.machine.read = self._read  # type: ignore[method-assign]

    def _read(self, request: Request, now: float) -> Answer | Wait:
        self.evaluated += 1
        return Wait(("intent",)) if self.value is None else Answer(self.value)


def asks(link: int, count: int, message: Any = STATED) -> Frame:
    return Frame(link, FrameKind.REQUESTS, tuple((copy, GROUP, 4, encode(message)) for copy in range(count)))


def replies(effects: Effects, link: int | None = None) -> Counter[str]:
    """Count the replies to one link, or to all, as "served" and "rejected"."""
    frames = [rows for to, kind, rows in effects.sends if kind == FrameKind.REPLIES and link in (None, to)]
    return Counter("rejected" if body == encode(OVERLOADED) else "served" for rows in frames for _, body in rows)


def test_a_flood_is_cut_to_the_limit_and_a_modest_client_is_served_beside_it() -> None:
    server = Server(Done())
    for _ in range(3):  # Each step frees what it has answered.
        effects = server.step(asks(1, 10_000), asks(2, 20))
        served = replies(effects, 1)["served"]
        assert 0.9 < served / (ADMITTED_BYTES_MAX / REQUEST_COST_BYTES) <= 1.0
        assert replies(effects, 1)["rejected"] == 10_000 - served
        assert replies(effects, 2) == {"served": 20}


def test_a_flood_of_frames_with_one_request_each_is_limited_too() -> None:
    effects = Server(Done()).step(*[asks(1, 1)] * 5000)
    assert replies(effects)["served"] <= ADMITTED_BYTES_MAX // REQUEST_COST_BYTES


def test_a_full_node_returns_a_batch_without_decoding_it(wired: LoopbackNetwork) -> None:
    node, client, _, here = wired.pair()
    rows = asks(1, 500).payload
    client.transport.send(here, FrameKind.REQUESTS, rows)
    wired.run_until(lambda: node.events_of(Frame))
    (batch,) = node.payloads(FrameKind.REQUESTS)
    assert batch == encode(rows)
    server = Server(Done())
    assert replies(server.step(Frame(1, FrameKind.REQUESTS, batch))) == {"served": 500}
    assert (1, FrameKind.RETURNED, batch) in server.step(asks(1, 10_000), Frame(1, FrameKind.REQUESTS, batch)).sends
    assert server.step(Frame(1, FrameKind.REQUESTS, batch[:-1])).disconnects == [1]


def test_large_requests_count_by_their_size_until_they_are_answered_or_forgotten() -> None:
    admission, rows = RequestAdmission(), [(copy, GROUP, 4, bytes(MIB)) for copy in range(100)]
    assert admission.admit(1, rows, 100.0) == ADMITTED_BYTES_MAX // MIB
    assert admission.admit(1, rows, 100.0 + PERIOD_SECONDS) == 0
    admission.completed.append(Request(1, 0, GROUP, 4, bytes(MIB), None, 100.0))
    admission.end_step()
    assert admission.admit(1, rows, 100.0 + PERIOD_SECONDS) == 1
    assert admission.admit(1, rows, 100.0 + 4 * PERIOD_SECONDS) == ADMITTED_BYTES_MAX // MIB


def test_a_filling_memtable_rejects_large_writes_first_and_is_flushed_early(monkeypatch: pytest.MonkeyPatch) -> None:
    server, flushes = Server(), []
    monkeypatch.setattr(server.host.state, "load", lambda: LARGE_COMMAND_LOAD_MAX)
    monkeypatch.setattr(server.host.state, "flush", lambda: flushes.append(True))
    effects = server.step(asks(1, 1, Put(bytes(16), 0, b"\x10k", bytes(LARGE_COMMAND_BYTES))), asks(2, 1, COMMAND))
    assert replies(effects) == {"rejected": 1} and flushes
    assert replies(server.step(LogSynced(effects.record.sequence)), 2) == {"served": 1}


@pytest.mark.parametrize("read", [STATED, ONCE], ids=["at a timestamp", "waiting for a timestamp"])
def test_reads_beyond_the_budget_of_a_connection_are_not_even_evaluated(read: Any) -> None:
    server = Server()
    effects = server.step(asks(1, 1000, read), asks(2, 1, read))
    assert replies(effects, 1) == {"served": PER_LINK, "rejected": 1000 - PER_LINK}
    assert replies(effects, 2) == {"served": 1}
    assert server.evaluated == PER_LINK + 1


def test_unsent_bytes_hold_the_budget_until_the_client_reads() -> None:
    server = Server()
    assert replies(server.step(SendBacklog(1, REPLY_BYTES_PER_CONNECTION_MAX, server.now), asks(1, 5))) == {
        "rejected": 5
    }
    assert replies(server.step(SendBacklog(1, 0, server.now), asks(1, 5))) == {"served": 5}
    assert server.host.reply_budget.total == 0


def test_many_clients_share_the_budget_of_the_node() -> None:
    server = Server()
    effects = server.step(*(asks(link, 10) for link in range(1, 151)))
    assert replies(effects)["served"] == REPLY_BYTES_HARD_MAX // MIB
    assert replies(effects, 50)["served"] == 1, "above the soft limit each connection gets one reply at a time"


def test_parked_reads_meet_the_budget_when_they_are_woken() -> None:
    server = Server(None)
    assert not replies(server.step(asks(1, 100)))
    server.value = LARGE
    server.host.replicas.by_group[GROUP].unpark(("intent",))
    assert replies(server.step()) == {"served": PER_LINK, "rejected": 100 - PER_LINK}


def test_a_proxy_drops_the_rows_that_its_client_has_no_room_for() -> None:
    server = Server()
    server.step(Connected(30, node_hello(3)))
    ((_, _, forwarded),) = server.step(asks(1, 20, ProxyRequest(3, GROUP, 4, encode(STATED)))).sends
    effects = server.step(Frame(30, FrameKind.REPLIES, tuple((row[0], encode(LARGE)) for row in forwarded)))
    assert replies(effects, 1) == {"served": PER_LINK, "rejected": 20 - PER_LINK}


def test_stalled_clients_are_closed_only_when_memory_is_short() -> None:
    server = Server()
    stalled_at = server.now - SEND_STALL_SECONDS
    assert not server.step(SendBacklog(1, REPLY_BYTES_PER_CONNECTION_MAX, stalled_at)).disconnects
    assert server.step(SendBacklog(2, REPLY_BYTES_SOFT_MAX, server.now)).disconnects == [1]
    server.step(Disconnected(1), Disconnected(2))
    assert server.host.reply_budget.total == 0


def test_the_waiting_requests_of_a_client_that_has_gone_are_dropped() -> None:
    server = Server(None)
    server.step(asks(1, 100), asks(2, 1))
    server.value, server.evaluated = Done(), 0
    server.step(Disconnected(1))
    server.host.replicas.by_group[GROUP].unpark(("intent",))
    ((link, _, ((_, body),)),) = server.step().sends
    assert (link, decode(body), server.evaluated) == (2, Done(), 1)


def test_the_transport_reports_unsent_bytes_until_they_are_gone(wired: LoopbackNetwork) -> None:
    node, client, there, _ = wired.pair()
    node.transport.send(there, FrameKind.REPLIES, tuple((copy, bytes(MIB)) for copy in range(20)))
    node.transport.flush(wired.now)
    (report,) = node.transport.poll(wired.now)[-1:]
    assert report.conn_id == there and report.size >= 20 * MIB
    wired.run_until(lambda: sum(map(len, client.payloads(FrameKind.REPLIES))) == 20)
    assert node.events_of(SendBacklog)[-1].size == 0


@pytest.mark.parametrize(("limit", "clients"), [(64, 8), (128, 48), (1024, 896), (1 << 20, (1 << 20) - 1024)])
def test_clients_get_the_descriptors_beyond_a_reserve(limit: int, clients: int) -> None:
    assert DescriptorBudget(limit).clients_max == clients


def test_a_full_node_refuses_clients_with_a_reason_and_takes_peers(
    wired: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(link_module, "descriptor_budget", lambda: DescriptorBudget(16))
    node, clients, surplus = (
        wired.add_endpoint(node_hello(1)),
        wired.add_endpoint(client_hello()),
        wired.add_endpoint(client_hello()),
    )
    address = node.listen()
    first, _ = (clients.transport.dial(1, address, wired.now) for _ in range(2))
    wired.run_until(lambda: len(clients.connections()) == 2)
    surplus.transport.dial(1, address, wired.now)
    wired.run_until(lambda: surplus.events_of(Disconnected))
    assert surplus.transport.last_error.startswith("refused: node 1 has reached its limit of 2 client connections")

    host, _, port = address.rpartition(":")
    idle = [socket.create_connection((host, int(port))) for _ in range(3 * HANDSHAKES_MIN)]
    peer = wired.add_endpoint(node_hello(2))
    peer.transport.dial(1, address, wired.now)
    wired.run_until(peer.connections)
    assert len(node.transport._handshaking) <= HANDSHAKES_MIN
    for each in idle:
        each.close()

    clients.transport.disconnect(first)
    wired.run_until(lambda: len(node.connections()) == 2)
    surplus.transport.dial(1, address, wired.now)
    wired.run_until(surplus.connections)


def test_dials_that_hang_do_not_pile_up(wired: LoopbackNetwork) -> None:
    node = wired.add_endpoint(node_hello(1), resolve=lambda address, done: None)
    numbers = [node.transport.dial(2, "unanswered:1", wired.now) for _ in range(10)]
    assert list(node.transport._handshaking) == [numbers[0], numbers[-1]]
