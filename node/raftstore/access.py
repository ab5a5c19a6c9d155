"""The checks that a client's requests pass before they are dispatched.

    Peer                                      Rights
    a node, or any peer over TCP without TLS  all; its requests do not come here, except inside `ActAs`
    a client with a node certificate          all
    the socket of the data directory          all that a client may have
    a client certificate                      the same while access control is off, and otherwise the user's roles
    `ActAs`                                   the user's roles

Each request class declares its permission (node/base/permissions.py). A request that this node proxies is checked here,
because its target sees only a request from a node.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.node.base.permissions import DIRECTORY_OWNER, NODE_CERTIFICATE
from argosy.node.protocol.access import UNCONFIRMED, UNDECIDED, ActAs, ActInSql, Authority, Sender
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Busy, NotLeader, Refused
from argosy.node.protocol.state_machine import Caller, Request
from argosy.node.protocol.versions import UnservableRequest, decode_request
from argosy.node.raftstore.audit import AuditedCaller, AuditLog
from argosy.node.raftstore.proxy import ProxyRequest

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store


class AccessControl:
    """The users of a node's connections, and the checks of their requests.

    Without TLS, the authority is created for the first request that needs it, so most such nodes never fetch roles.
    """

    def __init__(self, store: "Store", create_authority: Callable[[], Authority] | None) -> None:
        self._store = store
        self._create_authority = create_authority
        self._authority: Authority | None = None
        # The requests that wait for their turn while an earlier timestamp is confirmed, by connection and sender.
        self._held: dict[tuple[int, Sender], list[Request]] = {}
        self.user_by_connection: dict[int, Sender] = {}
        self.peer_by_connection: dict[int, str] = {}  # the `Connected.peer` of each client
        self.on_client_requests: Callable[[list[Request]], None] | None = None  # set while there are conflicts
        self.audit = AuditLog(store.start_task)

    def authorize(
        self, sender: Sender, requests: list[Request], is_refreshed: bool = False, has_timestamp: bool = False
    ) -> list[Request]:
        """Return the requests that may be dispatched now. The others are answered, or wait for what the node lacks."""
        needs_no_role = sender.user in (NODE_CERTIFICATE, DIRECTORY_OWNER)
        authority = None if needs_no_role else self._authority or self.load_authority()
        caller = None
        if authority is not None:
            if not authority.is_current():
                self._store.start_task(self._authorize_later(authority, sender, requests, needs_grants=False))
                return []
            try:
                caller = authority.caller(sender, is_refreshed, has_timestamp)
            except Exception as error:
                for request in requests:
                    self._store.reply(request, self._store.failure_reply(request, error))
                return []
        permitted = []
        for position, request in enumerate(requests):
            held = self._held.get((request.conn_id, sender)) if self._held else None
            if held is not None and request.message.kind == "service":  # The polls of watches must stay in order.
                held.append(request)
                continue
            try:
                refusal = self._check(request, sender, authority, caller)
            except Exception as error:
                refusal = self._store.failure_reply(request, error)
            if refusal is None:
                permitted.append(request)
            elif refusal is UNDECIDED and authority is not None:  # The later requests must not overtake this one.
                self._store.start_task(self._authorize_later(authority, sender, requests[position:], needs_grants=True))
                break
            elif refusal is UNCONFIRMED and held is not None:
                held.append(request)
            elif refusal is UNCONFIRMED and authority is not None:
                self._held[request.conn_id, sender] = []
                self._store.start_task(self._confirm_later(authority, sender, requests[position:], is_refreshed))
                break
            else:
                self._store.reply(request, refusal)
        return permitted

    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """Return the handlers of the requests on behalf of users."""
        return {ActAs: self.act_as, ActInSql: self.act_as}

    def act_as(self, request: Request) -> Coro[Any]:
        """Serve `ActAs`. The inner request takes its place, and gets the reply."""
        yield from ()
        message = cast(ActAs, request.message)
        try:
            request.message, request.body = decode_request(message.body), message.body
        except Malformed as error:
            return Refused(str(error))
        sender = Sender(message.user, is_sql_gateway=type(message) is ActInSql, is_login=True)
        self._store.handle_requests(self.authorize(sender, [request]))
        return None

    def load_authority(self) -> Authority | None:
        """Return the authority, which follows the access rules from the first call on."""
        if self._authority is None and self._create_authority is not None:
            self._authority = self._create_authority()
        return self._authority

    def _authorize_later(
        self, authority: Authority, sender: Sender, requests: list[Request], needs_grants: bool
    ) -> Coro[None]:
        """Wait for the current roles or grants. Without them, send the client to another node."""
        store = self._store
        if (yield from (authority.refresh_grants() if needs_grants else authority.wait_until_current())):
            store.handle_requests(self.authorize(sender, requests, needs_grants))
            return
        missing = "grants from the SQL catalog" if needs_grants else "users and roles from the placement driver"
        self.audit.refused(sender.user, f"this node cannot get the current {missing}")
        for request in requests:
            store.reply(request, NotLeader(request.group_id, 0))

    def _confirm_later(
        self, authority: Authority, sender: Sender, requests: list[Request], is_refreshed: bool
    ) -> Coro[None]:
        """Wait for a timestamp that is newer than the requests. Without one, the client must send them again."""
        store = self._store
        has_timestamp = yield from authority.refresh_timestamp()
        held = self._held.pop((requests[0].conn_id, sender))
        if has_timestamp:
            store.handle_requests(self.authorize(sender, requests, is_refreshed, has_timestamp=True))
        else:
            for request in requests:
                store.reply(request, NotLeader(request.group_id, 0))
        if held:
            store.handle_requests(self.authorize(sender, held))

    def _check(
        self, request: Request, sender: Sender, authority: Authority | None, caller: Caller | None
    ) -> Message | None:
        """Return the refusal of a request, or else attach the caller that will see its reply."""
        user = sender.user
        message: Any = request.message
        if type(message) is ProxyRequest:
            try:
                message = decode_request(message.body)
            except Malformed:
                return None  # The proxy service refuses a malformed request and gives the reason.
            if isinstance(message, UnservableRequest):  # A second decoding must not succeed without any check.
                return message.refusal
        permission = message.permission
        if permission == "node" and user != NODE_CERTIFICATE:
            reason = (
                f"only a node may send {type(message).__name__}, and this connection presented a client certificate; "
                "a node needs a certificate from `argosy cert node`"
            )
            self.audit.refused(user, reason)
            return Refused(reason)
        denied: Denied | Busy | None = None if caller is None else caller.check(message)
        if permission == "admin":
            if denied is None and authority is not None and not sender.is_sql_gateway:
                denied = authority.check_lockout(user, message)
            caller = AuditedCaller(self.audit, user, message)
        elif sender.key_id and authority is not None:  # A gateway logs the statements of its users itself.
            caller = authority.audit_schema_change(user, message, caller)
        if denied is None:
            request.caller = caller
        return denied
