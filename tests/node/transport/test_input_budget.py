"""The budget for the incomplete messages of clients, over loopback sockets."""

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import SEND_STALL_SECONDS
from argosy.node.protocol.events import Disconnected, Frame, FrameKind
from argosy.node.protocol.messages import OVERLOADED
from argosy.node.transport.input_budget import InputBudget
from argosy.node.transport.transport import RECEIVED_BYTES_MAX
from tests.node.support.loopback import client_hello, node_hello

MIB = 1 << 20


def connect(network, count):
    """Return a node with a budget of 1 MiB, and its clients."""
    node = network.add_endpoint(node_hello(1))
    node.transport.input_budget, address = InputBudget(MIB), node.listen()
    clients = [network.add_endpoint(client_hello()) for _ in range(count)]
    for each in clients:
        each.transport.dial(1, address, network.now)
        network.run_until(each.connections)
    return node, clients


def send(client, size, request_id=1):
    client.transport.send(next(iter(client.connections())), FrameKind.REQUESTS, ((request_id, 2, 3, bytes(size)),))


def received_sizes(node):
    return [len(rows[0][3]) for rows in node.payloads(FrameKind.REQUESTS)]


@pytest.mark.parametrize(("size", "has_rejections"), [(MIB, False), (4 * MIB, True)])
def test_messages_take_turns_unless_they_are_large(network, size, has_rejections):
    node, clients = connect(network, 6)
    held = []

    def outcomes():
        return len(node.events_of(Frame)), sum(len(each.events_of(Frame)) for each in clients)

    for each in clients:
        send(each, size)
    for _ in range(100_000):
        network.poll()
        held.append(sum(each.decoder.buffered_bytes() for each in node.transport._connections.values()))
        if sum(outcomes()) == len(clients):
            break
    assert sum(outcomes()) == len(clients) and bool(outcomes()[1]) == has_rejections
    assert set(received_sizes(node)) == {size}
    assert max(held) <= MIB + size + len(clients) * RECEIVED_BYTES_MAX


@pytest.mark.parametrize("request_id", [0, 127, 128, 1 << 15, 1 << 31, 1 << 40])
def test_busy_node_skips_a_large_request_and_reads_the_next(network, request_id):
    node, (client,) = connect(network, 1)
    node.transport.input_budget.is_busy = lambda: not client.events_of(Frame)
    send(client, 2 * MIB, request_id)
    network.run_until(lambda: client.events_of(Frame))
    assert client.payloads(FrameKind.REPLIES) == [((request_id, encode(OVERLOADED)),)]
    send(client, 2 * MIB + 1)
    network.run_until(lambda: received_sizes(node))
    assert received_sizes(node) == [2 * MIB + 1]


def test_stalled_client_delays_no_small_request_and_is_then_disconnected(network):
    node, (stalled, medium, small, leaving) = connect(network, 4)
    send(stalled, 30 * MIB)
    network.run_until(lambda: node.transport.input_budget.total > MIB)
    network.endpoints.remove(stalled)
    try:
        for each in (medium, leaving):
            send(each, MIB)
        network.run_until(lambda: len(node.transport.input_budget.waiting) == 2)
        node.transport.disconnect(max(node.connections()))
        send(small, 10)
        network.run_until(lambda: received_sizes(node))
        assert received_sizes(node) == [10]
        network.now += SEND_STALL_SECONDS
        network.run_until(lambda: len(received_sizes(node)) == 2)
        assert received_sizes(node) == [10, MIB] and len(node.events_of(Disconnected)) == 2
        assert node.transport.input_budget.total == 0
    finally:
        network.endpoints.append(stalled)
