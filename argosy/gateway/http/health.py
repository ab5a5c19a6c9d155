"""The health checks."""

from argosy.gateway.base.asgi import Request, Response, json_response
from argosy.gateway.base.context import Gateway
from argosy.ranges.placement.protocol.messages import GetTimestamps
from argosy.txn.protocol.errors import Unavailable

CHECK_TIMEOUT_SECONDS = 2.0


async def check_ready(gateway: Gateway, _: Request) -> Response:
    """Answer 200 if a transaction could start now, and 503 otherwise."""
    try:
        await gateway.run(gateway.connection.admin_request(GetTimestamps(1), CHECK_TIMEOUT_SECONDS))
    except Unavailable as error:
        return json_response({"ready": False, "reason": str(error)}, 503)
    return json_response({"ready": True})
