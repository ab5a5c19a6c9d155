"""The checks that a client's requests pass before they are dispatched.

    Peer                                      Rights
    a node, or any peer over TCP without TLS  all; its requests do not come here, except inside `ActAs`
    a client with a node certificate          all
    the socket of the data directory          all that a client may have
    a client certificate, or `ActAs`          the same while access control is off, and otherwise the user's roles

Each request class declares its permission (node/base/permissions.py). A request that this node proxies is checked here,
because its target sees only a request from a node.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.node.base.permissions import DIRECTORY_OWNER, NODE_CERTIFICATE
from argosy.node.protocol.access import ActAs, Authority, Denied
from argosy.node.protocol.messages import NotLeader, Refused
from argosy.node.protocol.state_machine import Caller, Request
from argosy.node.protocol.versions import decode_request
from argosy.node.raftstore.audit import AuditedCaller, AuditLog
from argosy.node.raftstore.proxy import ProxyRequest

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store


class AccessControl:
    """The users of a node's connections, and the checks of their requests.

    The authority is created for the first request that needs it, so a node without such clients never fetches roles.
    """

    def __init__(self, store: "Store", create_authority: Callable[[], Authority] | None) -> None:
        self._store = store
        self._create_authority = create_authority
        self._authority: Authority | None = None
        self.user_by_connection: dict[int, str] = {}
        self.audit = AuditLog(store.start_task)

    def authorize(self, user: str, requests: list[Request]) -> list[Request]:
        """Return the requests that may be dispatched now. The others are answered, or wait for the current roles."""
        authority = None if user in (NODE_CERTIFICATE, DIRECTORY_OWNER) else self._authority or self._load_authority()
        caller = None
        if authority is not None:
            if not authority.is_current():
                self._store.start_task(self._authorize_later(authority, user, requests))
                return []
            caller = authority.caller(user)
        permitted = []
        for request in requests:
            refusal = self._check(request, user, authority, caller)
            if refusal is None:
                permitted.append(request)
            else:
                self._store.reply(request, refusal)
        return permitted

    def act_as(self, request: Request) -> Coro[Any]:
        """Serve `ActAs`. The inner request takes its place, and gets the reply."""
        yield from ()
        message = cast(ActAs, request.message)
        try:
            request.message, request.body = decode_request(message.body), message.body
        except Malformed as error:
            return Refused(str(error))
        self._store.handle_requests(self.authorize(message.user, [request]))
        return None

    def _load_authority(self) -> Authority | None:
        if self._create_authority is not None:
            self._authority = self._create_authority()
        return self._authority

    def _authorize_later(self, authority: Authority, user: str, requests: list[Request]) -> Coro[None]:
        """Wait for the current roles. Without them, send the client to another node."""
        store = self._store
        if (yield from authority.wait_until_current()):
            store.handle_requests(self.authorize(user, requests))
            return
        self.audit.refused(user, "this node cannot get the current users and roles from the placement driver")
        for request in requests:
            store.reply(request, NotLeader(request.group_id, 0))

    def _check(
        self, request: Request, user: str, authority: Authority | None, caller: Caller | None
    ) -> Refused | Denied | None:
        """Return the refusal of a request, or else attach the caller that will see its reply."""
        message: Any = request.message
        if type(message) is ProxyRequest:
            try:
                message = decode_request(message.body)
            except Malformed:
                return None  # The proxy service refuses a malformed request and gives the reason.
        permission = message.permission
        if permission == "node" and user != NODE_CERTIFICATE:
            reason = (
                f"only a node may send {type(message).__name__}, and this connection presented a client certificate; "
                "a node needs a certificate from `argosy cert node`"
            )
            self.audit.refused(user, reason)
            return Refused(reason)
        denied: Denied | None = None if caller is None else caller.check(message)
        if permission == "admin":
            if denied is None and authority is not None:
                denied = authority.check_lockout(user, message)
            caller = AuditedCaller(self.audit, user, message)
        if denied is None:
            request.caller = caller
        return denied
