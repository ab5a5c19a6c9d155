"""A blocking gRPC client on `h2`. Unlike grpcio it has no threads, and it can misbehave on purpose."""

import socket

from h2 import events
from h2.connection import H2Connection

from argosy.bench.harness.cluster import START_SECONDS_MAX
from argosy.gateway.etcd.methods import METHODS
from argosy.gateway.etcd.schema import pb

BY_NAME = {method.path.rpartition("/")[2]: method for method in reversed(METHODS)}
RESPONSES = {
    **{name: getattr(pb, f"{name}Response", pb.HeaderResponse) for name in BY_NAME},
    "LeaseGrant": pb.LeaseResponse,
    "LeaseKeepAlive": pb.LeaseResponse,
    "Observe": pb.LeaderResponse,
    "Check": pb.HealthCheckResponse,
}


class GrpcError(Exception):
    """A status other than OK. The arguments are the code and the text."""


def frame(body, compressed=False):
    return bytes([compressed]) + len(body).to_bytes(4) + body


class Stream:
    """A call. Its window opens only as `receive` waits, so a stream that is not read stalls."""

    def __init__(self, client, stream_id, name):
        self.client, self.id, self.name = client, stream_id, name
        self.input, self.unacknowledged, self.status = bytearray(), 0, None

    def send(self, end=False, **fields):
        self.send_bytes(frame(BY_NAME[self.name].request(**fields).SerializeToString()), end)

    def send_bytes(self, data, end=False):
        h2 = self.client.h2
        while data and self.status is None:
            size = min(h2.local_flow_control_window(self.id), h2.max_outbound_frame_size)
            if size:
                h2.send_data(self.id, data[:size], end_stream=end and len(data) <= size)
                data = data[size:]
            else:
                self.client.read()
        self.client.flush()

    def receive(self):
        """Return the next message, or None after the last. Raises GrpcError."""
        while len(self.input) < (end := 5 + int.from_bytes(self.input[1:5])):
            if self.status is not None:
                if self.status[0]:
                    raise GrpcError(*self.status)
                return None
            if self.unacknowledged:
                self.client.h2.increment_flow_control_window(self.unacknowledged, self.id)
                self.unacknowledged = 0
            self.client.read()
        body, self.input = bytes(self.input[5:end]), self.input[end:]
        return RESPONSES[self.name].FromString(body)

    def reset(self):
        self.client.h2.reset_stream(self.id)
        self.client.flush()


class GrpcClient:
    """One connection. Methods are named without their service, and `metadata` goes with every call."""

    def __init__(self, port, tls=None, **metadata):
        self._socket = socket.create_connection(("127.0.0.1", port), START_SECONDS_MAX)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self._socket = tls.wrap_socket(self._socket, server_hostname="127.0.0.1")
        self.metadata, self._streams = metadata, {}
        self.h2 = H2Connection()
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 30)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._socket.close()

    def open(self, name, **metadata):
        path = BY_NAME[name].path if name in BY_NAME else name
        headers = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "etcd", "te": "trailers"}
        headers["content-type"] = "application/grpc"
        headers |= {key.replace("_", "-"): value for key, value in (self.metadata | metadata).items()}
        stream = Stream(self, self.h2.get_next_available_stream_id(), name)
        self._streams[stream.id] = stream
        self.h2.send_headers(stream.id, list(headers.items()))
        return stream

    def start(self, method, /, **fields):
        stream = self.open(method)
        stream.send(end=True, **fields)
        return stream

    def call(self, method, /, **fields):
        return self.start(method, **fields).receive()

    def flush(self):
        self._socket.sendall(self.h2.data_to_send())

    def read(self):
        self.flush()
        data = self._socket.recv(1 << 18)
        if not data:
            raise ConnectionResetError("the server closed the connection")
        for event in self.h2.receive_data(data):
            stream = self._streams.get(getattr(event, "stream_id", 0))
            if stream is None:
                continue
            if isinstance(event, events.DataReceived):
                stream.input += event.data
                stream.unacknowledged += event.flow_controlled_length
            elif isinstance(event, events.StreamReset):
                stream.status = self._streams.pop(stream.id).status or (13, "reset")
            elif b"grpc-status" in (headers := dict(getattr(event, "headers", ()))):
                del self._streams[stream.id]
                stream.status = int(headers[b"grpc-status"]), headers.get(b"grpc-message", b"").decode()
