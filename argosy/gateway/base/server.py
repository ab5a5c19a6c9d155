"""An HTTP server for ASGI applications, with limits on what a client can hold.

Hypercorn speaks the protocol on each connection. Its own accept loop has no limit on connections and cannot load a
renewed certificate, so this module accepts them.
"""

import logging
import socket
from collections.abc import Collection
from functools import partial
from typing import Any, Final

import trio
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.config import Config
from hypercorn.trio.tcp_server import TCPServer
from hypercorn.trio.worker_context import WorkerContext

from argosy.gateway.base.asgi import HEADER_BYTES_MAX, Application, Credentials
from argosy.gateway.base.certificate import ServerCertificate
from argosy.gateway.base.context import Gateway
from argosy.node.transport.accounts import account_refusal
from argosy.node.transport.tls import certificate_identity

CONNECTIONS_MAX: Final = 256
STREAMS_MAX: Final = 16  # concurrent HTTP/2 requests on one connection
IDLE_SECONDS: Final = 20  # for a TLS handshake, for the headers of the next request, and for a client to read
NO_CERTIFICATE: Final = Credentials(refusal="present a client certificate, or log in with an admin's password")

_log = logging.getLogger("argosy.gateway")


class _TimedStream(trio.abc.Stream):
    """A stream that breaks if its client stops reading. Hypercorn would wait forever, shielded from cancellation."""

    def __init__(self, stream: trio.SocketStream) -> None:
        self._stream, self.socket = stream, stream.socket

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        with trio.move_on_after(IDLE_SECONDS):
            return await self._stream.send_all(data)
        self.socket.close()
        raise trio.BrokenResourceError

    async def wait_send_all_might_not_block(self) -> None:
        await self._stream.wait_send_all_might_not_block()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        return await self._stream.receive_some(max_bytes)

    async def aclose(self) -> None:
        await self._stream.aclose()


def _hypercorn_config() -> Config:
    return Config.from_mapping(
        errorlog=_log,
        include_server_header=False,
        h11_max_incomplete_size=HEADER_BYTES_MAX,
        h2_max_header_list_size=HEADER_BYTES_MAX,
        h2_max_concurrent_streams=STREAMS_MAX,
        ssl_handshake_timeout=IDLE_SECONDS,
        keep_alive_timeout=IDLE_SECONDS,
        read_timeout=IDLE_SECONDS,
    )


def _plain_credentials(stream: Any, allowed_accounts: Collection[int]) -> Credentials:
    return Credentials(refusal=account_refusal(stream.socket, allowed_accounts))


def _tls_credentials(stream: Any, certificate: ServerCertificate) -> Credentials:
    """Return the client's certificate, unless an authority has been removed from `ca.crt` since the handshake."""
    der = stream.getpeercert(binary_form=True)
    if der is None or not certificate.has_authorities_of(stream.context):
        return NO_CERTIFICATE
    return Credentials(*certificate_identity(der))


async def serve_application(gateway: Gateway, listener: socket.socket, application: Application) -> None:
    """Serve HTTP/1.1 and HTTP/2 on a listening socket until cancelled, with TLS if the node uses it.

    At the limit, a new connection displaces the oldest one. Idle clients therefore cannot fail a health check.
    """
    config, context, tls_dir = _hypercorn_config(), WorkerContext(None), gateway.config.tls_dir
    certificate = None if tls_dir is None else ServerCertificate(tls_dir, config.alpn_protocols, clients=True)
    wrapper = ASGIWrapper(application)
    connections: dict[trio.SocketStream, None] = {}  # oldest first

    async def serve_connection(accepted: trio.SocketStream) -> None:
        if len(connections) >= CONNECTIONS_MAX:
            oldest = next(iter(connections))
            del connections[oldest]
            oldest.socket.close()
        connections[accepted] = None
        try:
            stream: Any = _TimedStream(accepted)
            if certificate is None:
                credentials = partial(_plain_credentials, stream, gateway.config.allowed_accounts)
            else:
                stream = trio.SSLStream(stream, certificate.context(), server_side=True, https_compatible=True)
                credentials = partial(_tls_credentials, stream, certificate)
            await TCPServer(wrapper, config, context, {"credentials": credentials}, stream).run()
        except* trio.BrokenResourceError, trio.ClosedResourceError, trio.BusyResourceError:
            pass
        except* Exception:  # One client's malformed input must not end the other connections.
            _log.warning("the gateway closed a connection after an error", exc_info=True)
        finally:
            connections.pop(accepted, None)

    await trio.serve_listeners(serve_connection, [trio.SocketListener(trio.socket.from_stdlib_socket(listener))])
