"""The messages of access control, and the interfaces through which a higher layer supplies the roles."""

from typing import Any, ClassVar, Final, NamedTuple, Protocol

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro
from argosy.node.base.permissions import is_user_name
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Busy
from argosy.node.protocol.requests import ErrorPolicy, ServiceRequest
from argosy.node.protocol.state_machine import Caller
from argosy.node.protocol.tags import Tag

# The result of a check that newer grants could change.
UNDECIDED: Final = Busy("this node is reading the newest grants")
# The result of a check that a fresh timestamp could change.
UNCONFIRMED: Final = Busy("this node is confirming the timestamp of the request")


class Sender(NamedTuple):
    """The origin of a request. `key_id` identifies the key of its client certificate, if it has one.

    `is_login` means that the user has logged in at a gateway, which acts for it.
    """

    user: str
    key_id: str = ""
    is_sql_gateway: bool = False
    is_login: bool = False


class ActAs(ServiceRequest, Message, frozen=True, tag=Tag.ACT_AS):
    """An encoded request that is to be checked and served as if `user` had sent it. The reply is that request's."""

    user: str
    body: bytes
    on_error: ClassVar[ErrorPolicy] = "stop"  # It dispatches the inner request, whose errors are contained as usual.

    def check(self) -> None:
        """Validate the name."""
        if not is_user_name(self.user):
            raise ValueError("a request acts for an invalid user name")


class ActInSql(ActAs, Message, frozen=True, tag=Tag.ACT_IN_SQL):
    """A request for a statement whose privileges a node's SQL gateway has checked (rule AC3)."""


class Authority(Protocol):
    """A node's copy of the users and their roles."""

    def is_current(self) -> bool:
        """Return whether the copy is recent enough to decide by."""
        ...

    def wait_until_current(self) -> Coro[bool]:
        """Wait briefly for the copy to become current, and return whether it has."""
        ...

    def refresh_grants(self) -> Coro[bool]:
        """Wait briefly for all grants that were committed before this call, and return whether they have arrived."""
        ...

    def refresh_timestamp(self) -> Coro[bool]:
        """Wait briefly for a fresh timestamp, and return whether it has arrived."""
        ...

    def caller(self, sender: Sender, is_refreshed: bool = False, has_timestamp: bool = False) -> Caller | None:
        """Return the checks for a sender, or None if there are none.

        Unless `is_refreshed`, they may be UNDECIDED. Unless `has_timestamp`, they may be UNCONFIRMED.
        """
        ...

    def audit_schema_change(self, user: str, message: Message, caller: Caller | None) -> Caller | None:
        """Return `caller`, or one that also logs the request if that changes a SQL catalog."""
        ...

    def check_lockout(self, user: str, message: Any) -> Denied | None:
        """Refuse an admin request that would lock its own sender out. This applies even while access control is off."""
        ...
