"""Transports that are connected by real loopback sockets and run under a clock that the test controls."""

from collections.abc import Callable
from typing import Any

from argosy.node.protocol.events import Connected, Disconnected, Frame, Hello, PeerRole
from argosy.node.raft.messages import Append, Entry, EntryId
from argosy.node.raft.rows import encode_row
from argosy.node.transport.tls import TlsContexts
from argosy.node.transport.transport import Transport

ROUNDS_MAX = 2_000
POLL_SECONDS = 0.01  # The timeout of one idle poll. No test result depends on it.


def node_hello(node: int, incarnation: int = 1, cluster: bytes = b"c") -> Hello:
    return Hello(PeerRole.NODE, cluster, node, incarnation, f"n{node}:1", ((1, "n1:1"),))


def client_hello(cluster: bytes = b"") -> Hello:
    return Hello(PeerRole.CLIENT, cluster, 0, 0, "", ())


def raft_row(body: bytes) -> Any:
    """Return an `Append` with one entry, encoded as a row of a Raft frame."""
    return encode_row(5, 1, 2, Append(7, EntryId(9, 6), (Entry(7, 0, body),), 8))


class LoopbackEndpoint:
    """One process's transport, with the events and log lines that it has produced."""

    def __init__(self, hello: Hello, tls: TlsContexts | None = None, **options: Any) -> None:
        self.hello = hello
        self.logged: list[tuple[str, dict[str, Any]]] = []
        self.transport = Transport(
            lambda: self.hello, tls, log=lambda event, **fields: self.logged.append((event, fields)), **options
        )
        self.events: list[Any] = []

    def listen(self) -> str:
        return self.transport.listen("127.0.0.1:0")

    def events_of(self, kind: type) -> list[Any]:
        return [each for each in self.events if type(each) is kind]

    def connections(self) -> dict[int, int]:
        """Return the peer's node id for each open connection."""
        connections: dict[int, int] = {}
        for event in self.events:
            if type(event) is Connected:
                connections[event.conn_id] = event.hello.node
            elif type(event) is Disconnected:
                connections.pop(event.conn_id, None)
        return connections

    def payloads(self, kind: int) -> list[Any]:
        return [each.payload for each in self.events_of(Frame) if each.kind == kind]


class LoopbackNetwork:
    """A set of endpoints that are polled together."""

    def __init__(self) -> None:
        self.now = 100.0
        self.endpoints: list[LoopbackEndpoint] = []

    def add_endpoint(self, hello: Hello, tls: TlsContexts | None = None, **options: Any) -> LoopbackEndpoint:
        endpoint = LoopbackEndpoint(hello, tls, **options)
        self.endpoints.append(endpoint)
        return endpoint

    def pair(self) -> tuple[LoopbackEndpoint, LoopbackEndpoint, int, int]:
        """Connect a client to node 1. Returns both endpoints, then the node's and the client's connection id."""
        node, client = self.add_endpoint(node_hello(1)), self.add_endpoint(client_hello())
        conn_id = client.transport.dial(1, node.listen(), self.now)
        self.run_until(lambda: node.connections() and client.connections())
        return node, client, next(iter(node.connections())), conn_id

    def poll(self, seconds: float = 0.0) -> None:
        for endpoint in self.endpoints:
            endpoint.transport.flush(self.now)
            endpoint.events += endpoint.transport.poll(self.now, seconds)

    def run_until(self, condition: Callable[[], object]) -> None:
        for _ in range(ROUNDS_MAX):
            if condition():
                return
            self.poll(POLL_SECONDS)
        raise AssertionError(f"the condition was not met within {ROUNDS_MAX} polls")

    def run_until_idle(self) -> None:
        """Poll until no more events arrive."""
        idle_polls = 0
        while idle_polls < 5:
            before = sum(len(endpoint.events) for endpoint in self.endpoints)
            self.poll(POLL_SECONDS / 5)
            idle_polls = idle_polls + 1 if sum(len(endpoint.events) for endpoint in self.endpoints) == before else 0

    def close(self) -> None:
        for endpoint in self.endpoints:
            endpoint.transport.close()
