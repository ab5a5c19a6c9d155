"""The routes of `argosy start --http`."""

import socket
from functools import partial

from argosy.gateway.base.asgi import Handler, route, serve_application
from argosy.gateway.base.context import Gateway
from argosy.gateway.http.health import check_ready


async def serve(gateway: Gateway, listener: socket.socket) -> None:
    """Serve until cancelled."""
    handlers: dict[str, Handler] = {"/health/ready": partial(check_ready, gateway)}
    await serve_application(gateway, listener, route(handlers))
