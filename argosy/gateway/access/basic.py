"""HTTP Basic logins (RFC 7617) for the gateway's handlers."""

from base64 import b64decode
from dataclasses import replace
from math import ceil

from argosy.gateway.access.logins import Logins, LoginThrottled
from argosy.gateway.base.asgi import Handler, Request, Response
from argosy.txn.protocol.errors import PermissionDenied, Unavailable

CHALLENGE = {"www-authenticate": 'Basic realm="Argosy", charset="UTF-8"'}


def require_login(logins: Logins, handler: Handler) -> Handler:
    """Return a handler that needs an admin's password while access control is on, and sets `Request.user`."""

    async def guarded(request: Request) -> Response:
        try:
            if not (await logins.rules()).enabled:
                user = None
            elif (credentials := _credentials(request)) is None:
                return _error(401, "log in with a user name and password", CHALLENGE)
            else:
                user = await logins.log_in(*credentials, request.host)
        except LoginThrottled as error:
            return _error(429, str(error), {"retry-after": str(ceil(error.seconds))})
        except PermissionDenied as error:
            return _error(401, str(error), CHALLENGE)
        except Unavailable as error:
            return _error(503, str(error), {})
        if user is None:
            return await handler(request)
        if not user.is_admin:
            reason = f"user {user.name} may not open {request.path}, which needs the admin role"
            logins.audit.refused(user.name, reason)
            return _error(403, f"permission denied: {reason}", {})
        return await handler(replace(request, user=user.name))

    return guarded


def _credentials(request: Request) -> tuple[str, bytes] | None:
    scheme, _, encoded = request.headers.get("authorization", "").partition(" ")
    try:
        name, colon, password = b64decode(encoded.strip(), validate=True).partition(b":")
    except ValueError:
        return None
    return (name.decode(errors="replace"), password) if scheme.lower() == "basic" and colon else None


def _error(status: int, text: str, headers: dict[str, str]) -> Response:
    return Response(f"{text}\n".encode(), status=status, headers=headers)
