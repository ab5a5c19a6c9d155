"""A client's socket, with optional TLS.

Trio's streams pass through the scheduler in each call, and only a task can use them. Here callbacks read, and
coroutines write, so a request wakes no task.
"""

import socket
from collections.abc import Collection
from contextlib import suppress
from typing import Final

import trio

from argosy.node.base.errors import Malformed
from argosy.node.transport.accounts import account_refusal
from argosy.node.transport.tls import TlsPipe

READ_BYTES: Final = 64 << 10
ACCEPT_RETRY_SECONDS: Final = 0.1  # the pause when the process has no file descriptor left


class Disconnected(Exception):
    """The client has closed its connection, or the connection has failed."""


async def accept(listener: socket.socket) -> tuple[socket.socket, str] | None:
    """Return a connection that waits at a non-blocking listener, with its client's host, or None."""
    try:
        accepted, address = listener.accept()
    except BlockingIOError:
        return None
    except OSError:
        await trio.sleep(ACCEPT_RETRY_SECONDS)
        return None
    return accepted, address[0]


class Channel:
    """A connection. `unsent` holds the output that the kernel has not taken. After a failure, output is dropped."""

    def __init__(self, accepted: socket.socket, host: str) -> None:
        self.host = host
        self.tls: TlsPipe | None = None
        self.unsent = bytearray()
        self.is_broken = False
        self._socket = accepted
        accepted.setblocking(False)
        with suppress(OSError):
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            accepted.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

    def addresses(self) -> tuple[str, int, str, int] | None:
        """Return the host and the port of the client and then of the server, or None if the client has left."""
        try:
            client, server = self._socket.getpeername(), self._socket.getsockname()
        except OSError:
            return None
        return client[0], client[1], server[0], server[1]

    def account_refusal(self, allowed: Collection[int]) -> str:
        """Return why the client needs a password or a certificate, or an empty string if its account is admitted."""
        return account_refusal(self._socket, allowed)

    def fileno(self) -> int:
        """Return the socket's descriptor."""
        return self._socket.fileno()

    async def receive(self) -> bytes:
        """Return some input. Raises Disconnected."""
        while True:
            await self.drain()  # The client may be waiting for the rest of the TLS handshake.
            await trio.lowlevel.wait_readable(self._socket)
            if data := self.receive_nowait():
                return data

    def receive_nowait(self) -> bytes:
        """Return the input that has arrived, which may be none. Raises Disconnected."""
        try:
            data = self._socket.recv(READ_BYTES)
        except BlockingIOError:
            return b""
        except OSError as error:
            raise Disconnected from error
        if not data:
            raise Disconnected
        return data if self.tls is None else self.decrypt(data)

    def decrypt(self, data: bytes) -> bytes:
        """Return the plaintext that these bytes complete, and answer the TLS handshake. Raises Disconnected."""
        assert self.tls is not None, "only a connection with TLS decrypts"
        try:
            return self.tls.receive(data)
        except Malformed as error:
            self._transmit(self.tls.outgoing())
            self.is_broken = True
            raise Disconnected from error
        finally:
            self._transmit(self.tls.outgoing())

    def write(self, data: bytes | bytearray) -> None:
        """Send as much as is possible without waiting, and keep the rest for `drain`."""
        if self.tls is None:
            self._transmit(data)
        elif self.tls.established and not self.is_broken:
            self.tls.send(bytes(data))
            self._transmit(self.tls.outgoing())

    def _transmit(self, data: bytes | bytearray) -> None:
        if self.unsent:
            self.unsent += data
        elif data and (count := self._send(data)) < len(data):
            self.unsent += data[count:]

    def _send(self, data: bytes | bytearray) -> int:
        """Return the number of bytes that need not be sent again."""
        try:
            return len(data) if self.is_broken else self._socket.send(data)
        except BlockingIOError:
            return 0
        except OSError:
            self.is_broken = True
            return len(data)

    async def drain(self) -> None:
        """Wait until all output is sent."""
        while self.unsent:
            await trio.lowlevel.wait_writable(self._socket)
            del self.unsent[: self._send(self.unsent)]

    def end_output(self) -> None:
        """Tell the client that nothing more follows. Raises OSError."""
        self._socket.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        """Close the socket, on which no task may be waiting."""
        if self.tls is not None and self.tls.established:  # Without the alert, libpq reports that a cancel has failed.
            self.tls.close()
            self._transmit(self.tls.outgoing())
        self.is_broken = True
        self.unsent.clear()
        trio.lowlevel.notify_closing(self._socket)
        self._socket.close()
