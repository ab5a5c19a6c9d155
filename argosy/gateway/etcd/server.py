"""The server of `argosy start --etcd-listen`: gRPC, the JSON form of each method, `/version` and health checks.

The health checks over HTTP have the paths, parameters and bodies of etcd's.
"""

import socket
from functools import partial
from typing import Final
from urllib.parse import parse_qs

import trio

from argosy.gateway.base.certificate import ServerCertificate
from argosy.gateway.base.containment import contained, restarting
from argosy.gateway.base.context import Gateway
from argosy.gateway.base.questions import answer_questions
from argosy.gateway.etcd.accounts import Accounts
from argosy.gateway.etcd.cluster import VERSION, Cluster
from argosy.gateway.etcd.context import Services
from argosy.gateway.etcd.convert import Responses
from argosy.gateway.etcd.dispatcher import Dispatcher
from argosy.gateway.etcd.methods import JSON_PREFIXES
from argosy.gateway.rpc import grpc
from argosy.gateway.rpc.exchange import Exchange, Peer
from argosy.gateway.rpc.json_calls import CONTENT_TYPE, encode_json
from argosy.gateway.rpc.server import ALPN_PROTOCOLS, serve_rpc
from argosy.gateway.rpc.status import Code

MEMORY_SCALE_MIN: Final = 0.125  # This leaves room for ten of the largest requests.
HEALTH_CHECKS_MAX: Final = 1_000  # the requests that wait for the same answer

TEXT_TYPE: Final = b"text/plain; charset=utf-8"
# etcd's serializable read shows that a member runs, whether or not it has a quorum. Here the node's answer shows that.
_LOCAL: Final = "serializable_read"
_QUORUM: Final = "linearizable_read"
_GROUPS: Final = {"/livez": (_LOCAL,), "/readyz": (_LOCAL, _QUORUM)}
_CHECKS: Final = _GROUPS | {f"{path}/{name}": (name,) for path, names in _GROUPS.items() for name in names}
HEALTH_PATHS: Final = frozenset(path.encode() for path in ("/health", *_CHECKS))


class _Routes:
    """The choice of a handler for each HTTP request."""

    def __init__(self, services: Services, nursery: trio.Nursery) -> None:
        self.dispatcher = Dispatcher(services, nursery)
        self._cluster, self._nursery = services.cluster, nursery
        self._log = services.gateway.log
        self._health_checks = 0

    def on_request(self, peer: Peer, exchange: Exchange) -> None:
        """Answer a request, or give it a receiver."""
        headers = exchange.headers
        is_post, is_http2 = headers[b":method"] == b"POST", b":scheme" in headers
        is_grpc = is_post and is_http2 and headers.get(b"content-type", b"").startswith(grpc.CONTENT_TYPE)
        if is_grpc and b"origin" not in headers:
            self.dispatcher.open_grpc(peer, exchange)
            return
        path = headers[b":path"].partition(b"?")[0]
        refuse = partial(_refuse, exchange)
        if b"origin" in headers:  # Any web page can make a browser send a POST to this machine.
            refuse(403, Code.PERMISSION_DENIED, "argosy: requests from web pages are not accepted")
        elif path == b"/version":
            exchange.reply(200, CONTENT_TYPE, encode_json({"etcdserver": VERSION, "etcdcluster": VERSION}))
        elif path in HEALTH_PATHS and self._health_checks < HEALTH_CHECKS_MAX:
            self._health_checks += 1
            self._nursery.start_soon(self._check_health, exchange)
        elif path in HEALTH_PATHS:
            refuse(429, Code.RESOURCE_EXHAUSTED, "etcdserver: too many requests")
        elif not path.startswith(JSON_PREFIXES):
            refuse(404, Code.NOT_FOUND, "Not Found")
        elif is_post:
            self.dispatcher.open_json(peer, exchange, path)
        else:
            refuse(405, Code.UNIMPLEMENTED, "Method Not Allowed")

    async def _check_health(self, exchange: Exchange) -> None:
        answer = 503, TEXT_TYPE, b"internal error; see the node's log\n"
        with contained(self._log, "a health check"):
            answer = await _check_health(self._cluster, exchange.headers[b":path"])
        self._health_checks -= 1
        with contained(self._log, "a health check"):
            exchange.reply(*answer)


def _refuse(exchange: Exchange, status: int, code: int, text: str) -> None:
    exchange.reply(status, CONTENT_TYPE, encode_json({"error": text, "code": code, "message": text}))


async def serve(gateway: Gateway, listener: socket.socket) -> None:
    """Serve until cancelled."""
    config, accounts = gateway.config, Accounts(gateway)
    responses = Responses(config.node, config.cluster_id)
    scale = max(config.memory_scale, MEMORY_SCALE_MIN)
    services = Services(gateway, accounts, Cluster(gateway, accounts.unlimited.store), responses, scale)
    certificate = None if config.tls_dir is None else ServerCertificate(config.tls_dir, ALPN_PROTOCOLS, clients=True)
    async with trio.open_nursery() as nursery:
        routes = _Routes(services, nursery)
        report_metrics = partial(answer_questions, gateway, "etcd", lambda _: routes.dispatcher.metrics())
        for task in (
            services.cluster.publish,
            services.cluster.monitor_leader,
            routes.dispatcher.sweep,
            report_metrics,
        ):
            nursery.start_soon(restarting, gateway.log, task)
        count = routes.dispatcher.meter.count_connections
        await serve_rpc(listener, gateway.connection, certificate, routes.on_request, count, config.allowed_accounts)


async def _check_health(cluster: Cluster, target: bytes) -> tuple[int, bytes, bytes]:
    """Return the status, the content type and the body for one of HEALTH_PATHS, which a query may follow."""
    path, _, query = target.decode("latin-1").partition("?")
    parameters = parse_qs(query, keep_blank_values=True)
    if path == "/health":
        problem = await _health_problem(cluster, _LOCAL if parameters.get("serializable") == ["true"] else _QUORUM)
        body = encode_json({"health": "false" if problem else "true", "reason": problem})
        return 503 if problem else 200, CONTENT_TYPE, body
    excluded = parameters.get("exclude", []) if path in _GROUPS else []
    problems = {name: await _health_problem(cluster, name) for name in _CHECKS[path] if name not in excluded}
    report = "".join(f"[-]{name} failed: {text}\n" if text else f"[+]{name} ok\n" for name, text in problems.items())
    if any(problems.values()):
        return 503, TEXT_TYPE, report.encode()
    return 200, TEXT_TYPE, f"{report if 'verbose' in parameters else ''}ok\n".encode()


async def _health_problem(cluster: Cluster, check: str) -> str:
    return await (cluster.node_problem if check == _LOCAL else cluster.problem).get()
