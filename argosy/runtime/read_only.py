"""The refusal of a program's writes to a read-only directory.

The node itself still writes, to replay its log and to expire keys, but only in memory.
"""

from typing import Final

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.versions import UnservableRequest
from argosy.ranges.placement.protocol.requests import PdService
from argosy.txn.client.interception import intercept
from argosy.txn.protocol.commit_request import CommitChunk, CommitRequest
from argosy.txn.sequences.messages import DrawValues
from argosy.txn.watch.messages import PollWatches

# A watch would report progress up to timestamps that the next writer uses again. A draw would return such values.
_REFUSED_SERVICES: Final = CommitRequest, CommitChunk, PdService, PollWatches, DrawValues
_REFUSAL: Final = UnservableRequest(
    Denied("", "the database is open read-only; open it without that option to write, lock or watch")
)


def without_writes[T](coroutine: Coro[T]) -> Coro[T]:
    """Run a caller's coroutine, and have the node deny each of its requests that would change something."""
    return intercept(coroutine, _check)


def _check(send: Send) -> Send:
    if isinstance(send.message, PdService) and send.message.permission == "inspect":
        return send
    is_refused = send.message.kind in ("command", None) or isinstance(send.message, _REFUSED_SERVICES)
    return replace_fields(send, message=_REFUSAL) if is_refused else send
