"""The routes of `argosy start --http`. Only the console shows keys and statements, so only it needs a login."""

import socket
from contextlib import suppress
from functools import partial
from typing import Final

import trio

from argosy.gateway.access.logins import Logins
from argosy.gateway.base.asgi import Handler, Request, Response, json_response, route
from argosy.gateway.base.containment import restarting
from argosy.gateway.base.context import Gateway
from argosy.gateway.base.server import serve_application
from argosy.gateway.base.shared import SharedQuery
from argosy.gateway.http.console.activity import activity_query
from argosy.gateway.http.console.feed import ConsoleFeed
from argosy.gateway.http.console.lookups import RangeLookups
from argosy.gateway.http.console.pages import console_handlers, static_file
from argosy.gateway.http.metrics import ALERT_RULES, DASHBOARD, MetricsPage
from argosy.node.protocol.messages import Done, Refused
from argosy.node.transport.address import is_loopback
from argosy.runtime.monitoring.messages import CheckNodeHealth
from argosy.txn.protocol.errors import Unavailable

CHECK_TIMEOUT_SECONDS: Final = 2.0
FRESH_SECONDS: Final = 0.05


async def serve(gateway: Gateway, listener: socket.socket) -> None:
    """Serve until cancelled."""
    config, logins, feed = gateway.config, Logins(gateway), ConsoleFeed(gateway)
    handlers: dict[str, Handler] = {
        "/health/live": _HealthCheck(gateway, readiness=False),
        "/health/ready": _HealthCheck(gateway, readiness=True),
        "/metrics": MetricsPage(gateway),
        "/alerts.yml": static_file(ALERT_RULES),
        "/grafana.json": static_file(DASHBOARD),
        **console_handlers(logins, feed, RangeLookups(gateway, feed), activity_query(gateway)),
    }
    is_private = config.tls_dir is None and not config.insecure and is_loopback(listener.getsockname()[0])
    local_names = {host.lower() for host in config.hosts} if is_private else None
    async with trio.open_nursery() as nursery:
        nursery.start_soon(restarting, gateway.log, partial(_learn_access_rules, logins))
        nursery.start_soon(restarting, gateway.log, feed.run)
        await serve_application(gateway, listener, route(handlers, local_names))


async def _learn_access_rules(logins: Logins) -> None:
    """Find out now whether logins are needed, so that the console also opens during a later outage."""
    with suppress(Unavailable):
        await logins.rules()


class _HealthCheck:
    """The handler of the liveness check or, with `readiness`, of the readiness check.

    The node's event loop answers both, so they fail if the node is paused or stuck.
    """

    def __init__(self, gateway: Gateway, readiness: bool) -> None:
        self._node, self._name = gateway.config.node, "ready" if readiness else "live"
        query = partial(gateway.ask_node, self._node, CheckNodeHealth(readiness), CHECK_TIMEOUT_SECONDS)
        self._query = SharedQuery(query, FRESH_SECONDS)

    async def __call__(self, _: Request) -> Response:
        """Answer 200 if the check passes, and otherwise 503 with the reason."""
        reply = await self._query.get()
        if isinstance(reply, Done):
            return json_response({self._name: True, "node": self._node})
        silence = f"node {self._node} has not answered within {CHECK_TIMEOUT_SECONDS:g} s"
        reason = reply.reason if isinstance(reply, Refused) else silence
        return json_response({self._name: False, "node": self._node, "reason": reason}, 503)
