"""A node under overload: admission control, the reply budget, disconnected clients, and surplus connections."""

import socket
from collections import Counter
from typing import Any

import pytest

from argosy.node.admission.requests import CLEANUP_PAUSE_SECONDS, CLEANUP_ROWS_MIN, PERIOD_SECONDS, RequestAdmission
from argosy.node.base.codec import decode, encode
from argosy.node.base.config import (
    ADMITTED_BYTES_MAX,
    FLUSH_LOAD,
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
from argosy.node.transport.descriptor_limits import HANDSHAKES_MIN, DescriptorBudget
from argosy.txn.protocol.replies import ReadResponse
from argosy.txn.requests.put import Put
from argosy.txn.requests.resolve import ResolveIntents
from tests.node.raftstore.local_reads_support import COMMAND, GROUP, TIMED_READ, UNTIMED_READ, SingleNode
from tests.node.support.loopback import LoopbackNetwork, client_hello, node_hello

MIB = 1 << 20
LARGE = ReadResponse(7, (bytes(MIB),))
PER_CONNECTION = REPLY_BYTES_PER_CONNECTION_MAX // MIB


class Server(SingleNode):
    """A single node whose reads return `value`, or wait if it is None."""

    def __init__(self, value: Any = LARGE) -> None:
        super().__init__()
        self.elect()
        self.value, self.evaluated = value, 0
        self.machine.read = self._read  # type: ignore[method-assign]

    def _read(self, request: Request, now: float) -> Answer | Wait:
        self.evaluated += 1
        return Wait(("intent",)) if self.value is None else Answer(self.value)


def request_frame(conn_id: int, count: int, message: Any = TIMED_READ) -> Frame:
    return Frame(
        conn_id, FrameKind.REQUESTS, tuple((request_id, GROUP, 4, encode(message)) for request_id in range(count))
    )


def replies(effects: Effects, conn_id: int | None = None) -> Counter[str]:
    """Count the replies on one connection, or on all, as "served" and "rejected"."""
    frames = [rows for to, kind, rows in effects.sends if kind == FrameKind.REPLIES and conn_id in (None, to)]
    return Counter("rejected" if body == encode(OVERLOADED) else "served" for rows in frames for _, body in rows)


def test_flood_is_limited_while_light_client_is_served() -> None:
    server = Server(Done())
    for _ in range(3):  # Each step frees the budget of the requests that it answers.
        effects = server.step(request_frame(1, 10_000), request_frame(2, 20))
        served = replies(effects, 1)["served"]
        assert 0.9 < served / (ADMITTED_BYTES_MAX / REQUEST_COST_BYTES) <= 1.0
        assert replies(effects, 1)["rejected"] == 10_000 - served
        assert replies(effects, 2) == {"served": 20}


def test_flood_of_single_request_frames_is_limited() -> None:
    effects = Server(Done()).step(*[request_frame(1, 1)] * 5000)
    assert replies(effects)["served"] <= ADMITTED_BYTES_MAX // REQUEST_COST_BYTES


def test_overloaded_node_returns_batch_without_decoding_it(network: LoopbackNetwork) -> None:
    node, client, _, client_conn_id = network.pair()
    rows = request_frame(1, 500).payload
    client.transport.send(client_conn_id, FrameKind.REQUESTS, rows)
    network.run_until(lambda: node.events_of(Frame))
    (batch,) = node.payloads(FrameKind.REQUESTS)
    assert batch == encode(rows)
    server = Server(Done())
    assert replies(server.step(Frame(1, FrameKind.REQUESTS, batch))) == {"served": 500}
    assert (1, FrameKind.RETURNED, batch) in server.step(
        request_frame(1, 10_000), Frame(1, FrameKind.REQUESTS, batch)
    ).sends
    assert server.step(Frame(1, FrameKind.REQUESTS, batch[:-1])).disconnects == [1]


def test_small_memory_budget_admits_one_of_the_largest_requests_and_still_small_ones() -> None:
    rows = [(1, GROUP, 4, bytes(16 * MIB))] * 5
    admission = RequestAdmission(1 / 32)
    assert (RequestAdmission().admit(1, rows, 100.0), admission.admit(1, rows, 100.0)) == (3, 1)
    assert (admission.admit(2, rows, 100.0), admission.admit(3, [(1, GROUP, 4, b"small")], 100.0)) == (0, 1)


def test_large_requests_hold_budget_until_answered_or_expired() -> None:
    admission, rows = RequestAdmission(), [(request_id, GROUP, 4, bytes(MIB)) for request_id in range(100)]
    assert admission.admit(1, rows, 100.0) == ADMITTED_BYTES_MAX // MIB
    assert admission.admit(1, rows, 100.0 + PERIOD_SECONDS) == 0
    admission.completed.append(Request(1, 0, GROUP, 4, bytes(MIB), None, 100.0))
    admission.end_step()
    assert admission.admit(1, rows, 100.0 + PERIOD_SECONDS) == 1
    assert admission.admit(1, rows, 100.0 + 4 * PERIOD_SECONDS) == ADMITTED_BYTES_MAX // MIB


def test_filling_memtable_rejects_large_writes_and_flushes_early(monkeypatch: pytest.MonkeyPatch) -> None:
    server, flushes = Server(), []
    monkeypatch.setattr(server.store.state, "load", lambda: LARGE_COMMAND_LOAD_MAX)
    monkeypatch.setattr(server.store.state, "flush", lambda: flushes.append(True))
    effects = server.step(
        request_frame(1, 1, Put(bytes(16), 0, b"\x10k", bytes(LARGE_COMMAND_BYTES))), request_frame(2, 1, COMMAND)
    )
    assert replies(effects) == {"rejected": 1} and flushes
    assert replies(server.step(LogSynced(effects.record.sequence)), 2) == {"served": 1}


def test_bulk_cleanup_pauses_for_the_next_attempt_of_a_rejected_large_write() -> None:
    admission, load = RequestAdmission(), LARGE_COMMAND_LOAD_MAX

    def resolves(rows: int, load: float, now: float) -> bool:
        return admission.admit_command(ResolveIntents((b"k",) * rows, bytes(16 * rows), (2,) * rows, 1), 100, load, now)

    assert resolves(CLEANUP_ROWS_MIN, load, 100.0)
    assert not admission.admit_command(COMMAND, LARGE_COMMAND_BYTES, load, 100.0)
    assert not resolves(CLEANUP_ROWS_MIN, FLUSH_LOAD, 101.0)
    assert resolves(CLEANUP_ROWS_MIN, 0.0, 101.0) and resolves(1, load, 101.0)
    for now in (101.0, 100.0 + CLEANUP_PAUSE_SECONDS):  # Further rejections do not prolong the pause.
        assert not admission.admit_large_command(load, now)
    assert resolves(CLEANUP_ROWS_MIN, load, 100.0 + CLEANUP_PAUSE_SECONDS)


@pytest.mark.parametrize("read", [TIMED_READ, UNTIMED_READ], ids=["at a timestamp", "waiting for a timestamp"])
def test_reads_over_connection_budget_are_not_evaluated(read: Any) -> None:
    server = Server()
    effects = server.step(request_frame(1, 1000, read), request_frame(2, 1, read))
    assert replies(effects, 1) == {"served": PER_CONNECTION, "rejected": 1000 - PER_CONNECTION}
    assert replies(effects, 2) == {"served": 1}
    assert server.evaluated == PER_CONNECTION + 1


def test_unsent_bytes_hold_budget_until_client_reads() -> None:
    server = Server()
    assert replies(server.step(SendBacklog(1, REPLY_BYTES_PER_CONNECTION_MAX, server.now), request_frame(1, 5))) == {
        "rejected": 5
    }
    assert replies(server.step(SendBacklog(1, 0, server.now), request_frame(1, 5))) == {"served": 5}
    assert server.store.reply_budget.total == 0


def test_clients_share_the_node_reply_budget() -> None:
    server = Server()
    effects = server.step(*(request_frame(conn_id, 10) for conn_id in range(1, 151)))
    assert replies(effects)["served"] == REPLY_BYTES_HARD_MAX // MIB
    assert replies(effects, 50)["served"] == 1, "above the soft limit each connection gets one reply at a time"


def test_unparked_reads_are_checked_against_budget() -> None:
    server = Server(None)
    assert not replies(server.step(request_frame(1, 100)))
    server.value = LARGE
    server.store.replicas.by_group[GROUP].unpark(("intent",))
    assert replies(server.step()) == {"served": PER_CONNECTION, "rejected": 100 - PER_CONNECTION}


def test_proxy_rejects_replies_over_client_budget() -> None:
    server = Server()
    server.step(Connected(30, node_hello(3)))
    ((_, _, forwarded),) = server.step(request_frame(1, 20, ProxyRequest(3, GROUP, 4, encode(TIMED_READ)))).sends
    effects = server.step(Frame(30, FrameKind.REPLIES, tuple((row[0], encode(LARGE)) for row in forwarded)))
    assert replies(effects, 1) == {"served": PER_CONNECTION, "rejected": 20 - PER_CONNECTION}


def test_stalled_clients_are_disconnected_only_under_memory_pressure() -> None:
    server = Server()
    stalled_at = server.now - SEND_STALL_SECONDS
    assert not server.step(SendBacklog(1, REPLY_BYTES_PER_CONNECTION_MAX, stalled_at)).disconnects
    assert server.step(SendBacklog(2, REPLY_BYTES_SOFT_MAX, server.now)).disconnects == [1]
    server.step(Disconnected(1), Disconnected(2))
    assert server.store.reply_budget.total == 0


def test_parked_requests_of_disconnected_client_are_dropped() -> None:
    server = Server(None)
    server.step(request_frame(1, 100), request_frame(2, 1))
    server.value, server.evaluated = Done(), 0
    server.step(Disconnected(1))
    server.store.replicas.by_group[GROUP].unpark(("intent",))
    ((conn_id, _, ((_, body),)),) = server.step().sends
    assert (conn_id, decode(body), server.evaluated) == (2, Done(), 1)


def test_transport_reports_send_backlog_until_drained(network: LoopbackNetwork) -> None:
    node, client, node_conn_id, _ = network.pair()
    node.transport.send(node_conn_id, FrameKind.REPLIES, tuple((request_id, bytes(MIB)) for request_id in range(20)))
    node.transport.flush(network.now)
    (report,) = node.transport.poll(network.now)[-1:]
    assert report.conn_id == node_conn_id and report.size >= 20 * MIB
    network.run_until(lambda: sum(map(len, client.payloads(FrameKind.REPLIES))) == 20)
    assert node.events_of(SendBacklog)[-1].size == 0


@pytest.mark.parametrize(("limit", "clients"), [(64, 8), (128, 48), (1024, 896), (1 << 20, (1 << 20) - 1024)])
def test_clients_get_file_descriptors_beyond_a_reserve(limit: int, clients: int) -> None:
    assert DescriptorBudget(limit).clients_max == clients


def test_connection_limit_refuses_clients_but_accepts_peers(
    network: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("argosy.node.transport.transport.descriptor_budget", lambda: DescriptorBudget(16))
    node, clients, surplus = (
        network.add_endpoint(node_hello(1)),
        network.add_endpoint(client_hello()),
        network.add_endpoint(client_hello()),
    )
    address = node.listen()
    first, _ = (clients.transport.dial(1, address, network.now) for _ in range(2))
    network.run_until(lambda: len(clients.connections()) == 2)
    surplus.transport.dial(1, address, network.now)
    network.run_until(lambda: surplus.events_of(Disconnected))
    assert surplus.transport.last_error.startswith("refused: node 1 has reached its limit of 2 client connections")

    host, _, port = address.rpartition(":")
    idle = [socket.create_connection((host, int(port))) for _ in range(3 * HANDSHAKES_MIN)]
    peer = network.add_endpoint(node_hello(2))
    peer.transport.dial(1, address, network.now)
    network.run_until(peer.connections)
    assert len(node.transport._handshaking) <= HANDSHAKES_MIN
    for each in idle:
        each.close()

    clients.transport.disconnect(first)
    network.run_until(lambda: len(node.connections()) == 2)
    surplus.transport.dial(1, address, network.now)
    network.run_until(surplus.connections)


def test_hanging_dials_do_not_accumulate(network: LoopbackNetwork) -> None:
    node = network.add_endpoint(node_hello(1), resolve=lambda address, done: None)
    conn_ids = [node.transport.dial(2, "unanswered:1", network.now) for _ in range(10)]
    assert list(node.transport._handshaking) == [conn_ids[0], conn_ids[-1]]
