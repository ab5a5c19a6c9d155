"""The RPC server's connections without sockets, in front of a service that sends each request back."""

from h2.connection import H2Connection

from argosy.gateway.etcd.schema import pb
from argosy.gateway.rpc.calls import BufferBudget
from argosy.gateway.rpc.exchange import Peer
from argosy.gateway.rpc.grpc import GrpcCall
from argosy.gateway.rpc.h2_state import PREFACE
from argosy.gateway.rpc.http1 import Http1Connection
from argosy.gateway.rpc.http2 import Http2Connection, StreamCount
from argosy.gateway.rpc.json_calls import JsonCall
from argosy.gateway.rpc.status import RpcError

HEADERS = [(":method", "POST"), (":scheme", "http"), (":authority", "a"), ("content-type", "application/grpc")]


class Echo:
    """The path /one is unary, and all others are streams of PutRequest."""

    def __init__(self, http2, budget=None):
        self.budget, self.streams, self.calls = budget or BufferBudget(), StreamCount(), []
        self._call_class = GrpcCall if http2 else JsonCall
        hooks = self._open, lambda: None
        self.connection = Http2Connection(*hooks, self.streams) if http2 else Http1Connection(*hooks)

    def _open(self, exchange):
        call = self._call_class(exchange, Peer("host"), self.budget)
        call.many_requests = call.many_responses = exchange.headers[b":path"] != b"/one"
        call.on_change = self._on_change
        self.calls.append(call)

    def _on_change(self, call):
        call.on_change = lambda _: None  # Sending reports a change too.
        try:
            while not call.is_finished and (request := call.take_request(pb.PutRequest)) is not None:
                call.send(request)
                if not call.many_requests:
                    call.finish()
            if call.requests_ended:
                call.finish()
        except RpcError as error:
            call.finish(error)
        call.on_change = self._on_change

    def exchange(self, data):
        """Feed bytes, and return all the output that can be sent."""
        connection, output = self.connection, b""
        connection.receive(data)
        while connection.refill() or connection.output:
            output += connection.output
            connection.output = bytearray()
        return output


def h2_client():
    """Return a client whose output lacks the preface, which the driver consumes."""
    client = H2Connection()
    client.initiate_connection()
    assert client.data_to_send(len(PREFACE)) == PREFACE
    return client


def open_stream(client, path, *headers):
    stream_id = client.get_next_available_stream_id()
    client.send_headers(stream_id, [*HEADERS[:3], (":path", path), *HEADERS[3:], *headers])
    return stream_id


def framed(message):
    body = message.SerializeToString()
    return b"\0" + len(body).to_bytes(4) + body
