"""The logins of the gateway's handlers: by a local account, a certificate, or HTTP Basic (RFC 7617)."""

from base64 import b64decode
from dataclasses import replace
from math import ceil

from argosy.gateway.access.logins import Logins, LoginThrottled
from argosy.gateway.base.asgi import Handler, Request, Response
from argosy.node.base.permissions import NODE_CERTIFICATE
from argosy.ranges.placement.protocol.access import User
from argosy.txn.protocol.errors import PermissionDenied, Unavailable

CHALLENGE = {"www-authenticate": 'Basic realm="Argosy", charset="UTF-8"'}


def require_login(logins: Logins, handler: Handler) -> Handler:
    """Return a handler that admits only clients with an admin's rights, and sets `Request.user`."""

    async def guarded(request: Request) -> Response:
        try:
            user = await _identify(logins, request)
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


async def _identify(logins: Logins, request: Request) -> User | None:
    """Return the client's user, or None if it needs no role. Raises PermissionDenied or Unavailable."""
    rules, (name, key_id, refusal) = await logins.rules(), request.credentials()
    if key_id in rules.revoked_keys and name != NODE_CERTIFICATE:
        raise PermissionDenied("the client certificate was revoked", name)
    if name == NODE_CERTIFICATE or not (refusal or rules.enabled):
        return None
    if (password := _basic_login(request)) is not None:
        return await logins.log_in(*password, request.host)
    if (user := rules.find(name)) is None or not user.can_login:
        raise PermissionDenied("log in with a user name and password" if rules.enabled else refusal, name)
    return user


def _basic_login(request: Request) -> tuple[str, bytes] | None:
    scheme, _, encoded = request.headers.get("authorization", "").partition(" ")
    try:
        name, colon, password = b64decode(encoded.strip(), validate=True).partition(b":")
    except ValueError:
        return None
    return (name.decode(errors="replace"), password) if scheme.lower() == "basic" and colon else None


def _error(status: int, text: str, headers: dict[str, str]) -> Response:
    return Response(f"{text}\n".encode(), status=status, headers=headers)
