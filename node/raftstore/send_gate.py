"""The check that every outgoing request of a client or a node passes (rule UP7)."""

from collections.abc import Callable
from typing import NamedTuple

from argosy.node.base.codec import Dispatchable, Message
from argosy.node.base.errors import Malformed
from argosy.node.protocol.access import ActAs
from argosy.node.protocol.events import Connected
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.versions import (
    CLUSTER_VERSIONS,
    FINALIZE_ADVICE,
    UnservableRequest,
    Unsupported,
    VersionGate,
    decode_request,
)
from argosy.node.raftstore.proxy import ProxyRequest, RequestRow


class Withheld(NamedTuple):
    """A request that must not be sent. `message` is the request itself, or the one inside it that is the reason."""

    row: RequestRow
    message: Dispatchable
    refusal: Message


class SendGate:
    """The knowledge of which requests the node at the other end of each connection understands.

    A node knows the requests of the version in its handshake, and those of any version that its cluster has reached.
    `older` holds that first version for each connection to the previous release.
    Only the requests on these connections need `filter`.
    """

    def __init__(self, versions: VersionGate) -> None:
        self.versions = versions
        self.older: dict[int, int] = {}

    def on_connected(self, event: Connected) -> None:
        """Note the release of a node."""
        if event.hello.highest_version < CLUSTER_VERSIONS.highest:
            self.older[event.conn_id] = event.hello.highest_version

    def filter(self, conn_id: int, rows: list[RequestRow], withhold: Callable[[Withheld], None]) -> list[RequestRow]:
        """Return the requests that an older node is known to understand, and pass the others to `withhold`."""
        known_version = max(self.older[conn_id], self.versions.version)
        allowed = []
        for row in rows:
            withheld = self._check(row, row[3], known_version)
            if withheld is None:
                allowed.append(row)
            else:
                withhold(withheld)
        return allowed

    def _check(self, row: RequestRow, body: bytes, known_version: int) -> Withheld | None:
        try:
            message = decode_request(body)
        except Malformed as error:
            message = UnservableRequest(Refused(str(error)))
        if isinstance(message, UnservableRequest):
            return Withheld(row, message, message.refusal)
        needed = message.known_since()
        if needed > known_version:
            reason = f"{type(message).__name__} needs cluster version {needed}; {FINALIZE_ADVICE}"
            return Withheld(row, message, Unsupported(reason))
        return self._check(row, message.body, known_version) if isinstance(message, (ProxyRequest, ActAs)) else None
