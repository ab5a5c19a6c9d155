"""An HTTP server for ASGI applications, and an application for read-only routes."""

import json
import logging
import socket
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

from hypercorn.config import Config
from hypercorn.trio import serve

from argosy.gateway.base.context import Gateway

Application = Callable[[Any, Any, Any], Awaitable[None]]
TEXT = "text/plain; charset=utf-8"


@dataclass(frozen=True, slots=True)
class Request:
    """A GET or HEAD request. Header names are in lower case.

    `host` is the peer's address. `user` is set after a login (argosy/gateway/access/basic.py).
    """

    path: str
    query: Mapping[str, str]
    headers: Mapping[str, str]
    host: str = ""
    user: str = ""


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


def route(handlers: Mapping[str, Handler]) -> Application:
    """Return an application that passes GET and HEAD requests to the handler of their path."""

    async def application(scope: Any, receive: Any, send: Any) -> None:
        if (handler := handlers.get(scope["path"])) is None:
            response = Response(b"not found\n", status=404)
        elif scope["method"] not in ("GET", "HEAD"):
            response = Response(b"this endpoint is read-only\n", status=405, headers={"allow": "GET, HEAD"})
        else:
            headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]}
            query = dict(parse_qsl(scope["query_string"].decode("latin-1")))
            host = (scope.get("client") or ("",))[0]
            response = await handler(Request(scope["path"], query, headers, host))
        await send_response(send, response)

    return application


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


async def serve_application(gateway: Gateway, listener: socket.socket, application: Application) -> None:
    """Serve HTTP/1.1 and HTTP/2 on a listening socket until cancelled, with TLS if the node uses it."""
    config = Config()
    config.bind = [f"fd://{listener.detach()}"]
    config.errorlog = logging.getLogger("argosy.gateway")
    config.include_server_header = False
    if gateway.config.tls_dir is not None:
        config.certfile, config.keyfile = (str(Path(gateway.config.tls_dir, f"node.{each}")) for each in ("crt", "key"))
    await serve(partial(_only_http, application), config, mode="asgi")


async def _only_http(application: Application, scope: Any, receive: Any, send: Any) -> None:
    """Pass HTTP requests on, refuse WebSockets, and acknowledge the server's startup and shutdown."""
    if scope["type"] == "http":
        await application(scope, receive, send)
    elif scope["type"] == "websocket":
        await send({"type": "websocket.close"})
    else:
        for _ in ("startup", "shutdown"):
            await send({"type": (await receive())["type"] + ".complete"})
