"""The helpers that test_client.py shares with other tests."""

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Gather, Send
from argosy.node.protocol.events import Connected, Effects, Frame, FrameKind, Hello, PeerRole
from argosy.txn.client.connection.client import Client
from argosy.txn.requests.read import ReadRequest

ROUTES = ((1, "one"), (2, "two"))
READ = ReadRequest((b"\x10k",), 7)


class ClientHarness:
    def __init__(self) -> None:
        self.client = Client(["seed", "other"], lambda: 0.5)
        self.outcomes: list[object] = []
        self.now = 0.0

    def send(self, *nodes: int, seconds: float = 5.0, message: object = READ) -> None:
        def request(node: int):
            return (yield Send(node, 4, 2, message, seconds))

        def task():
            return (yield from Gather(tuple(request(node) for node in nodes)))

        self.client.start_task(task(), lambda result, error: self.outcomes.append(error or result))

    def step(self, *events, after: float = 0.0) -> Effects:
        self.now += after
        return self.client.step(self.now, events)

    def connect(self, node: int, conn_id: int, cluster: bytes = b"") -> Effects:
        return self.step(Connected(conn_id, Hello(PeerRole.NODE, cluster, node, 1, dict(ROUTES)[node], ROUTES)))


def reply(conn_id: int, *rows) -> Frame:
    return Frame(conn_id, FrameKind.REPLIES, tuple((request_id, encode(message)) for request_id, message in rows))
