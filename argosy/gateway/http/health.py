"""The health checks. The node's event loop answers both, so they fail if the node is paused or stuck."""

from functools import partial
from typing import Final

from argosy.gateway.base.asgi import Request, Response, json_response
from argosy.gateway.base.context import Gateway
from argosy.gateway.base.shared import SharedQuery
from argosy.node.protocol.messages import Done, Refused
from argosy.runtime.monitoring.messages import CheckNodeHealth

CHECK_TIMEOUT_SECONDS: Final = 2.0
FRESH_SECONDS: Final = 0.05


class HealthCheck:
    """The handler of the liveness check or, with `readiness`, of the readiness check."""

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
