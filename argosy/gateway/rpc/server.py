"""The sockets of the RPC server. A connection speaks HTTP/2 if it starts with the preface, and otherwise HTTP/1.1."""

import logging
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

import trio
from trio.lowlevel import ParkingLot

from argosy.gateway.base.certificate import ServerCertificate
from argosy.gateway.rpc.exchange import Connection, Exchange, Peer
from argosy.gateway.rpc.h2_state import PREFACE
from argosy.gateway.rpc.http1 import Http1Connection
from argosy.gateway.rpc.http2 import Http2Connection, StreamCount
from argosy.node.base.errors import Malformed
from argosy.node.base.permissions import NODE_CERTIFICATE
from argosy.node.transport.tls import TlsPipe

ALPN_PROTOCOLS: Final = ["h2", "http/1.1"]
CONNECTIONS_MAX: Final = 4_096
OPENING_SECONDS: Final = 20.0  # for the TLS handshake and the first bytes after it
CLOSING_SECONDS: Final = 2.0  # for the client to read the last output
READ_BYTES: Final = 64 << 10
# The kernel closes the connection of a vanished client after 60 s of silence and 6 probes.
KEEPALIVE_OPTIONS: Final = {"TCP_KEEPIDLE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}

OnRequest = Callable[[Peer, Exchange], None]
_log = logging.getLogger("argosy.gateway")


class _Client:
    """One connection, with a task for each direction. What one pass of the scheduler has produced is sent at once."""

    def __init__(self, stream: trio.SocketStream, tls: TlsPipe | None) -> None:
        self.scope = trio.CancelScope()
        self.connection: Connection | None = None
        self._stream, self._tls = stream, tls
        self._reader, self._writer = ParkingLot(), ParkingLot()

    async def run(self, on_request: OnRequest, streams: StreamCount) -> None:
        """Serve until the client is gone or has broken the protocol."""
        self.scope.deadline = trio.current_time() + OPENING_SECONDS
        with self.scope:
            data = b""
            while len(data) < len(PREFACE) and PREFACE.startswith(data):
                data += await self._receive_opening()
            self.scope.deadline = float("inf")
            hooks = partial(on_request, self._peer()), self._writer.unpark_all
            connection = Http2Connection(*hooks, streams) if data.startswith(PREFACE) else Http1Connection(*hooks)
            self.connection = connection
            try:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._write, connection)
                    await self._read(connection, data.removeprefix(PREFACE))
            finally:
                connection.close()

    def _peer(self) -> Peer:
        host, tls = self._stream.socket.getpeername()[0], self._tls
        if tls is None or tls.peer_certificate() is None:
            return Peer(host)
        return Peer(host, NODE_CERTIFICATE if tls.peer_is_node() else tls.peer_user())

    async def _receive_opening(self) -> bytes:
        try:
            return await self._receive()
        finally:
            if self._tls is not None and (handshake := self._tls.outgoing()):  # After a failure, this is the alert.
                await self._stream.send_all(handshake)

    async def _receive(self) -> bytes:
        data = await self._stream.socket.recv(READ_BYTES)
        if not data:
            raise trio.BrokenResourceError
        return data if self._tls is None else self._tls.receive(data)

    async def _read(self, connection: Connection, data: bytes) -> None:
        # After a violation this keeps reading. Closing a socket with unread input could discard the explanation.
        while True:
            connection.receive(data)
            if connection.is_closing:
                self._limit_closing()
            while not connection.wants_input:
                await self._reader.park()
            data = await self._receive()

    async def _write(self, connection: Connection) -> None:
        while True:
            connection.refill()
            self._reader.unpark_all()
            if connection.output:
                data, connection.output = bytes(connection.output), bytearray()
                if self._tls is not None:
                    self._tls.send(data)
                    data = self._tls.outgoing()
                await self._send(data)
            elif connection.is_closing:
                self._limit_closing()
                await self._stream.send_eof()
                return
            else:
                await self._writer.park()

    async def _send(self, data: bytes) -> None:
        sent = await self._stream.socket.send(data)
        if sent < len(data):
            await self._stream.send_all(memoryview(data)[sent:])

    def _limit_closing(self) -> None:
        self.scope.deadline = min(self.scope.deadline, trio.current_time() + CLOSING_SECONDS)


def _keep_alive(stream: trio.SocketStream) -> None:
    stream.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in KEEPALIVE_OPTIONS.items():
        with suppress(AttributeError):  # macOS lacks some of them.
            stream.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


async def serve_rpc(listener: socket.socket, certificate: ServerCertificate | None, on_request: OnRequest) -> None:
    """Serve until cancelled. At the limit, a new connection displaces the oldest idle one, or else is closed."""
    clients: dict[_Client, None] = {}  # oldest first
    streams = StreamCount()

    async def serve_connection(stream: trio.SocketStream) -> None:
        if len(clients) >= CONNECTIONS_MAX:
            idle = next((each for each in clients if each.connection is None or each.connection.is_idle), None)
            if idle is None:
                return
            del clients[idle]
            idle.scope.cancel()
        client = _Client(stream, None if certificate is None else TlsPipe(certificate.context(), server_side=True))
        clients[client] = None
        try:
            _keep_alive(stream)
            await client.run(on_request, streams)
        finally:
            clients.pop(client, None)

    async def serve_contained(stream: trio.SocketStream) -> None:
        try:
            await serve_connection(stream)
        except* (trio.BrokenResourceError, trio.ClosedResourceError, OSError, Malformed):
            pass
        except* Exception:  # One client must not end the other connections.
            _log.warning("the gateway closed a connection after an error", exc_info=True)

    await trio.serve_listeners(serve_contained, [trio.SocketListener(trio.socket.from_stdlib_socket(listener))])
