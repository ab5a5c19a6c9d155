"""The base classes of requests. Each selects a dispatch path and declares the attributes that the path reads.

List the base before `Message`, as in `class Ping(ServiceRequest, Message, ...)`. The bases are plain mixins without
fields, so they do not change the encoding. Override an attribute with a class variable, or with a property if its value
depends on the fields. `Dispatchable` (node/base/codec.py) has the attributes that apply to every kind, such as
`needs_timestamp`.

Dispatch compares `kind` and then treats the message as an instance of the matching base, so only these classes may set
`kind`. The put and get paths narrow the type with a `type: ignore`, because `cast` and `isinstance` cost a call.
"""

from collections.abc import Sequence
from typing import Any, ClassVar, Literal

from argosy.node.base.codec import Dispatchable, Message, RequestKind
from argosy.node.protocol.state_machine import Request

ErrorPolicy = Literal["refuse", "ambiguous", "stop"]


class CommandRequest(Dispatchable):
    """A request that the leader proposes to the Raft log, and that every replica applies.

    A key-value command derives from `argosy.ranges.state.requests.Command`, which adds the methods that evaluate it.
    """

    __slots__ = ()
    kind: ClassVar[RequestKind | None] = "command"
    # The number of rows that the command writes or removes. With None, it bypasses disk admission and is not paced.
    row_count: ClassVar[int | None] = None
    # Whether the command only deletes data. It may then use the disk's reserve, because it leads to free space.
    only_deletes: ClassVar[bool] = False
    # Whether a full disk must accept the command, because it resolves a transaction or collects garbage.
    allowed_when_disk_full: ClassVar[bool] = False
    # Whether the reply may be large. The command is then rejected before its admission if the reply budget is spent.
    returns_rows: ClassVar[bool] = False


class QueryRequest(Dispatchable):
    """A read-only request that the leader answers under its lease, or after a ReadIndex round.

    A key-value query derives from `argosy.ranges.state.requests.Query`, which adds the methods that evaluate it.
    """

    __slots__ = ()
    kind: ClassVar[RequestKind | None] = "query"
    # Whether the query may scan thousands of keys. It must then report their number in `Request.keys_scanned`, and it
    # is deferred to the next step once a step's scan budget is spent.
    is_long: ClassVar[bool] = False
    # Whether the reply may be large. The query is then rejected before evaluation if the reply budget is spent.
    returns_rows: ClassVar[bool] = False


class FollowerReadRequest(QueryRequest):
    """A query that a follower may answer after the leader has granted a read index (node/replica/follower_reads.py)."""

    __slots__ = ()
    kind: ClassVar[RequestKind | None] = "nearby"

    def read_index_request(self, machine: Any, requests: Sequence[Request]) -> Message:
        """Return one query that asks the leader for a read index for all of `requests`."""
        raise NotImplementedError

    def try_answer(self, machine: Any, request: Request, granted: Any) -> Any:
        """Return the reply from the follower's state machine, or None if the leader must be asked first.

        `granted` is the result of `read_index_request` once the leader has granted it and its index is applied, and
        None before.
        """
        raise NotImplementedError


class ServiceRequest(Dispatchable):
    """A request that the node serves with a coroutine, which is registered for its class in `StoreHooks.services`."""

    __slots__ = ()
    kind: ClassVar[RequestKind | None] = "service"
    # The reply to send at once if a partition cuts this node off from the majority. With None, the client waits.
    reply_if_cut_off: ClassVar[Message | None] = None
    # Whether the sender stops waiting for the reply as soon as the node's connection is suspect, whatever its timeout.
    ends_on_silence: ClassVar[bool] = False
    # The result of an exception in the handler: a definite internal error, an unknown outcome for a handler that may
    # have sent commands, or the end of the node for one that calls Raft.
    on_error: ClassVar[ErrorPolicy] = "refuse"


class AdminRequest(Dispatchable):
    """A request that a replica handles without its state machine. Each needs a case in node/replica/admin.py.

    Its `kind` is None, like that of a message that is not a request. The same code refuses such messages.
    """

    __slots__ = ()
