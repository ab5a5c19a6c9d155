"""The routes of `argosy start --http`. Only the console shows keys and statements, so only it needs a login."""

import socket
from contextlib import suppress
from functools import partial

import trio

from argosy.gateway.access.logins import Logins
from argosy.gateway.base.asgi import Handler, route
from argosy.gateway.base.containment import restarting
from argosy.gateway.base.context import Gateway
from argosy.gateway.base.server import serve_application
from argosy.gateway.http.console.activity import activity_query
from argosy.gateway.http.console.feed import ConsoleFeed
from argosy.gateway.http.console.lookups import RangeLookups
from argosy.gateway.http.console.pages import console_handlers, static_file
from argosy.gateway.http.health import HealthCheck
from argosy.gateway.http.metrics import ALERT_RULES, DASHBOARD, MetricsPage
from argosy.node.transport.address import is_loopback
from argosy.txn.protocol.errors import Unavailable


async def serve(gateway: Gateway, listener: socket.socket) -> None:
    """Serve until cancelled."""
    config, logins, feed = gateway.config, Logins(gateway), ConsoleFeed(gateway)
    handlers: dict[str, Handler] = {
        "/health/live": HealthCheck(gateway, readiness=False),
        "/health/ready": HealthCheck(gateway, readiness=True),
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
