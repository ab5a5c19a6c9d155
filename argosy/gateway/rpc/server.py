"""The sockets of the RPC server. A connection speaks HTTP/2 if it starts with the preface, and otherwise HTTP/1.1.

The gateway's connection to the cluster polls the sockets, and one task sends the output of all of them. A call
therefore wakes no task of its own, unless its client reads slowly.
"""

import logging
import socket
from collections.abc import Callable, Collection
from contextlib import closing, suppress
from functools import partial
from math import inf
from typing import Final

import trio
from trio.lowlevel import ParkingLot

from argosy.gateway.base.certificate import ServerCertificate
from argosy.gateway.base.channel import Channel, Disconnected, accept
from argosy.gateway.base.context import NodeConnection
from argosy.gateway.rpc.exchange import Connection, Exchange, Peer
from argosy.gateway.rpc.h2_state import PREFACE
from argosy.gateway.rpc.http1 import Http1Connection
from argosy.gateway.rpc.http2 import Http2Connection, StreamCount
from argosy.node.base.permissions import NODE_CERTIFICATE
from argosy.node.transport.connection import TRUST_CHECK_SECONDS
from argosy.node.transport.tls import TlsPipe

ALPN_PROTOCOLS: Final = ["h2", "http/1.1"]
CONNECTIONS_MAX: Final = 4_096
OPENING_SECONDS: Final = 20.0  # for the TLS handshake and the first bytes after it
CLOSING_SECONDS: Final = 2.0  # for the client to read the last output
# The kernel closes the connection of a vanished client after 60 s of silence and 6 probes.
KEEPALIVE_OPTIONS: Final = {"TCP_KEEPIDLE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}

OnRequest = Callable[[Peer, Exchange], None]
_log = logging.getLogger("argosy.gateway")


class _Client:
    """One connection. Its task opens it, and then only waits while the kernel has no room for its output."""

    def __init__(self, channel: Channel, server: "_Server") -> None:
        self.scope = trio.CancelScope()
        self.connection: Connection | None = None  # It is set while the client is served.
        self._channel, self._server = channel, server
        self._task = ParkingLot()
        self._is_reading = False

    async def run(self) -> None:
        """Serve until the client is gone or has broken the protocol. Raises Disconnected or OSError."""
        channel, server = self._channel, self._server
        self.scope.deadline = trio.current_time() + OPENING_SECONDS
        with self.scope:
            data = b""
            while len(data) < len(PREFACE) and PREFACE.startswith(data):
                data += await channel.receive()
            self.scope.deadline = inf
            hooks = partial(server.on_request, self._peer()), partial(server.schedule_flush, self)
            is_http2 = data.startswith(PREFACE)
            connection = Http2Connection(*hooks, server.streams) if is_http2 else Http1Connection(*hooks)
            self.connection = connection
            try:
                connection.receive(data.removeprefix(PREFACE))
                while True:
                    self.flush()
                    if not channel.unsent:
                        await self._task.park()
                    await channel.drain()
            finally:
                self.connection = None
                self._set_reading(False)
                connection.close()

    def close_if_distrusted(self, is_trusted: Callable[[TlsPipe], bool]) -> None:
        """End the connection if the authority of the client's certificate is no longer trusted."""
        if self._channel.tls is not None and not is_trusted(self._channel.tls):
            self._fail(Disconnected())

    def _peer(self) -> Peer:
        host, tls = self._channel.host, self._channel.tls
        if tls is None:
            return Peer(host, account_refusal=self._channel.account_refusal(self._server.allowed_accounts))
        if tls.peer_certificate() is None:
            return Peer(host)
        return Peer(host, NODE_CERTIFICATE if tls.peer_is_node() else tls.peer_user(), tls.peer_key_id())

    def _set_reading(self, is_reading: bool) -> None:
        if is_reading and not self._is_reading:
            self._server.poller.watch(self._channel.fileno(), self._on_readable, burst=False)
        elif self._is_reading and not is_reading:
            self._server.poller.unwatch(self._channel.fileno())
        self._is_reading = is_reading

    def _on_readable(self) -> None:
        # After a violation this keeps reading. Closing a socket with unread input could discard the explanation.
        try:
            if (connection := self.connection) is not None:
                connection.receive(self._channel.receive_nowait())
                self._set_reading(connection.wants_input)
        except Exception as error:
            self._fail(error)

    def flush(self) -> None:
        """Send as much output as the kernel takes, and leave the rest to the task. This does not raise."""
        connection, channel = self.connection, self._channel
        if connection is None or self.scope.cancel_called:
            return
        try:
            while not channel.unsent and not channel.is_broken:
                connection.refill()
                if not connection.output:
                    break
                data, connection.output = connection.output, bytearray()
                channel.write(data)
            if channel.is_broken:
                raise Disconnected
            self._set_reading(connection.wants_input)
            if connection.is_closing:
                self.scope.deadline = min(self.scope.deadline, trio.current_time() + CLOSING_SECONDS)
            if channel.unsent:
                self._task.unpark_all()
            elif connection.is_closing:
                channel.end_output()
        except Exception as error:
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        _log_unexpected(error)
        self._set_reading(False)
        self.scope.cancel()


def _log_unexpected(error: Exception) -> None:
    if not isinstance(error, (Disconnected, OSError)):
        _log.warning("the gateway closed a connection after an error", exc_info=error)


def _keep_alive(accepted: socket.socket) -> None:
    for name, value in KEEPALIVE_OPTIONS.items():
        with suppress(AttributeError):  # macOS lacks some of them.
            accepted.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


class _Server:
    """The connections of one listener."""

    def __init__(
        self,
        poller: NodeConnection,
        certificate: ServerCertificate | None,
        on_request: OnRequest,
        allowed_accounts: Collection[int],
    ) -> None:
        self.poller, self.on_request, self.streams = poller, on_request, StreamCount()
        self.allowed_accounts = allowed_accounts
        self._certificate = certificate
        self._clients: dict[_Client, None] = {}  # oldest first
        self._unflushed: dict[_Client, None] = {}
        self._flusher = ParkingLot()

    def schedule_flush(self, client: _Client) -> None:
        """Have the client's output sent, together with all else that this pass of the scheduler produces."""
        if not self._unflushed:
            self._flusher.unpark_all()
        self._unflushed[client] = None

    async def flush(self) -> None:
        """Send the scheduled output, until cancelled."""
        while True:
            if self._unflushed:
                await trio.lowlevel.checkpoint()
            else:
                await self._flusher.park()
            clients, self._unflushed = self._unflushed, {}
            for client in clients:
                client.flush()

    async def close_distrusted(self) -> None:
        """Close the connections whose authorities are removed from `ca.crt`, until cancelled."""
        while self._certificate is not None:
            await trio.sleep(TRUST_CHECK_SECONDS)
            is_trusted = partial(TlsPipe.is_trusted_by, context=self._certificate.context())
            for client in self._clients:
                client.close_if_distrusted(is_trusted)

    async def serve_connection(
        self, accepted: socket.socket, host: str, count_connections: Callable[[int], None]
    ) -> None:
        """Serve one connection to its end. No error of it reaches the others."""
        count_connections(1)
        try:
            with accepted, closing(Channel(accepted, host)) as channel:
                _keep_alive(accepted)
                await self._serve_channel(channel)
        except Exception as error:
            _log_unexpected(error)
        finally:
            count_connections(-1)

    async def _serve_channel(self, channel: Channel) -> None:
        """At the limit, a new connection displaces the oldest idle one, or else is closed."""
        if len(self._clients) >= CONNECTIONS_MAX:
            idle = next((each for each in self._clients if each.connection is None or each.connection.is_idle), None)
            if idle is None:
                return
            del self._clients[idle]
            idle.scope.cancel()
        if self._certificate is not None:
            channel.tls = TlsPipe(self._certificate.context(), server_side=True)
        client = _Client(channel, self)
        self._clients[client] = None
        try:
            await client.run()
        finally:
            self._clients.pop(client, None)


async def serve_rpc(
    listener: socket.socket,
    poller: NodeConnection,
    certificate: ServerCertificate | None,
    on_request: OnRequest,
    count_connections: Callable[[int], None] = lambda change: None,
    allowed_accounts: Collection[int] = (),
) -> None:
    """Serve until cancelled. `count_connections` gets 1 for each new connection, and -1 at its end."""
    server = _Server(poller, certificate, on_request, allowed_accounts)
    listener.setblocking(False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.flush)
        nursery.start_soon(server.close_distrusted)
        while True:
            await trio.lowlevel.wait_readable(listener)
            if (accepted := await accept(listener)) is not None:
                nursery.start_soon(server.serve_connection, *accepted, count_connections)
