"""Simple requests and responses, and an ASGI application for read-only routes."""

import json
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import parse_qsl

import trio

from argosy.node.transport.address import is_ip_literal, is_loopback

Application = Callable[[Any, Any, Any], Awaitable[None]]
HEADER_BYTES_MAX = 16 << 10
TEXT = "text/plain; charset=utf-8"
FOREIGN_HOST_TEXT = (
    b"without TLS, this server answers only requests for localhost; to use another host name, start the node with "
    b"--tls-dir or --insecure\n"
)


class Credentials(NamedTuple):
    """The user and the key of a connection's verified certificate, or else why the connection needs a password."""

    user: str = ""
    key_id: str = ""
    refusal: str = ""


@dataclass(frozen=True, slots=True)
class Request:
    """A GET or HEAD request. Header names are in lower case.

    `host` is the peer's address, and `credentials` examines its connection. `user` is set after a login
    (argosy/gateway/access/basic.py).
    """

    path: str
    query: Mapping[str, str]
    headers: Mapping[str, str]
    host: str = ""
    user: str = ""
    credentials: Callable[[], Credentials] = Credentials


@dataclass(frozen=True, slots=True)
class Response:
    """A complete response."""

    body: bytes
    content_type: str = TEXT
    status: int = 200
    headers: Mapping[str, str] = field(default_factory=dict)


Handler = Callable[[Request], Awaitable[Response]]


def json_response(value: object, status: int = 200) -> Response:
    """Return a response with a JSON body."""
    return Response(json.dumps(value).encode() + b"\n", "application/json", status)


def route(handlers: Mapping[str, Handler], local_names: Collection[str] | None = None) -> Application:
    """Return an application that passes GET and HEAD requests to the handler of their path.

    With `local_names`, a request must be addressed to one of these hosts or to loopback. A web page could otherwise
    read the responses by pointing its own host name at this machine (DNS rebinding).
    """

    async def respond(scope: Any) -> Response:
        # The server applies this limit only while it waits for more of the headers.
        if sum(len(name) + len(value) for name, value in scope["headers"]) > HEADER_BYTES_MAX:
            return Response(b"the request's headers are too large\n", status=431)
        headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]}
        if local_names is not None and not _is_local(headers.get("host", "localhost"), local_names):
            return Response(FOREIGN_HOST_TEXT, status=421)
        if (handler := handlers.get(scope["path"])) is None:
            return Response(b"not found\n", status=404)
        if scope["method"] not in ("GET", "HEAD"):
            return Response(b"this endpoint is read-only\n", status=405, headers={"allow": "GET, HEAD"})
        query = dict(parse_qsl(scope["query_string"].decode("latin-1")))
        host = (scope.get("client") or ("",))[0]
        return await handler(Request(scope["path"], query, headers, host, credentials=scope["state"]["credentials"]))

    async def application(scope: Any, receive: Any, send: Any) -> None:
        if scope["type"] == "websocket":
            await send({"type": "websocket.close"})
            return
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_discard_body, receive)
            await send_response(send, await respond(scope))
            nursery.cancel_scope.cancel()

    return application


async def _discard_body(receive: Any) -> None:
    """Read and drop a request's body. The server's queue is bounded, and a full one would block the connection."""
    while True:
        await receive()


def _is_local(host_header: str, local_names: Collection[str]) -> bool:
    name = (host_header[1:].partition("]")[0] if host_header.startswith("[") else host_header.partition(":")[0]).lower()
    return is_loopback(name) if is_ip_literal(name) else name == "localhost" or name in local_names


async def send_response(send: Any, response: Response) -> None:
    """Send a response through the ASGI `send` function."""
    headers = {
        "content-type": response.content_type,
        "content-length": str(len(response.body)),
        "x-content-type-options": "nosniff",
        "cache-control": "no-store",
        **response.headers,
    }
    encoded = [(name.encode(), value.encode()) for name, value in headers.items()]
    await send({"type": "http.response.start", "status": response.status, "headers": encoded})
    await send({"type": "http.response.body", "body": response.body})
