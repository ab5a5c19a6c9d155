"""The nodes and clients of the in-memory cluster (tests/txn/support/in_memory_cluster.py)."""

from typing import Any

from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import CoroutineRunner, Send
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind, Hello, PeerRole
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.proxy import ProxyRequest, serve_proxy_request
from argosy.node.transport.heartbeat import ALIVE
from argosy.ranges.routing.router import Router
from argosy.txn.client.connection.client import Client
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver

NODES = (1, 2, 3)


class InMemoryNode:
    """A node's in-memory state: its coroutines, router, resolver and coordinator. A crash discards all of it."""

    def __init__(self, cluster: Any, node_id: int) -> None:
        self.cluster, self.node_id = cluster, node_id
        self.boot()

    def boot(self) -> None:
        self.coroutines = CoroutineRunner(self.send)
        self.coroutines.now = self.cluster.now
        self.router = Router(self.cluster.new_range_cache(), self.cluster.rng.random, lambda: self.coroutines.now)
        self.resolver = IntentResolver(self.router, self.cluster.liveness_timeout)
        self.coordinator = TxnCoordinator(self.router, self.resolver)
        self.services = {
            ProxyRequest: lambda request: serve_proxy_request(request, NODES.__contains__),
            **self.coordinator.services(),
        }

    def send(self, request_id: int, instruction: Send) -> None:
        target, body, coroutines = instruction.node or self.node_id, encode(instruction.message), self.coroutines
        request = Request(0, request_id, instruction.group_id, instruction.range_version, body, decode(body), 0.0)

        def on_reply(reply: Any) -> None:
            if self.coroutines is coroutines:
                coroutines.on_reply(request_id, reply)

        self.cluster.transmit(lambda: self.cluster.deliver(target, request, on_reply))


class InMemoryClient:
    """A real client, driven by the cluster. It has one connection per node, which is lost when the node crashes."""

    def __init__(self, cluster: Any, client_id: int) -> None:
        self.cluster, self.client_id, self.events = cluster, client_id, []
        self.client = Client(["seed"], cluster.rng.random)
        self.connections: dict[int, int] = {}
        self.dead = False

    def step(self) -> None:
        if self.dead:
            return
        events, self.events = self.events, []
        effects = self.client.step(self.cluster.now, events)
        assert not effects.disconnects, "a client received a malformed frame"
        for node, _ in effects.dials:
            self.cluster.after(0.001, lambda node=node: self.on_dialed(node or self.cluster.rng.choice(NODES), node))
        for conn_id, kind, rows in effects.sends:
            if kind == FrameKind.HEARTBEAT:
                self.events += [Frame(conn_id, kind, ALIVE)] if conn_id in self.connections else []
                continue
            assert kind == FrameKind.REQUESTS
            for row in rows:
                self.send_request(conn_id, row)

    def on_dialed(self, node: int, dialed_node: int) -> None:
        cluster = self.cluster
        if cluster.rng.random() < cluster.faults.lost:
            self.events.append(Disconnected(-1, dialed_node))
        else:
            cluster.connections += 1
            self.connections[cluster.connections] = node
            routes = tuple((each, f"n{each}") for each in NODES)
            self.events.append(Connected(cluster.connections, Hello(PeerRole.NODE, b"", node, 1, f"n{node}", routes)))

    def send_request(self, conn_id: int, row: tuple[int, int, int, bytes]) -> None:
        node = self.connections.get(conn_id)
        if node is None:
            return
        request_id, group_id, range_version, body = row
        request = Request(conn_id, request_id, group_id, range_version, body, decode(body), 0.0)

        def on_reply(reply: Any) -> None:
            if conn_id in self.connections:
                self.events.append(Frame(conn_id, FrameKind.REPLIES, ((request_id, encode(reply)),)))

        self.cluster.transmit(lambda: self.cluster.deliver(node, request, on_reply))

    def disconnect(self, node: int) -> None:
        for conn_id in [each for each, end in self.connections.items() if end == node]:
            del self.connections[conn_id]
            self.events.append(Disconnected(conn_id))
