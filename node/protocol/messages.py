"""Routing replies and admin requests, which a store handles whatever its groups replicate.

A reply is called definite if it proves that this attempt of the request had no effect. The messages of state machines
are defined in ranges/ and txn/.
"""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.requests import AdminRequest
from argosy.node.protocol.tags import Tag

# The (node, incarnation) pairs that go with a list of addresses. 0 stands for an unknown incarnation.
Incarnations = tuple[tuple[int, int], ...]


class Done(Message, frozen=True, tag=Tag.DONE):
    """The reply to a request that succeeded and has no result."""


class Refused(Message, frozen=True, tag=Tag.REFUSED):
    """The reply to a request that was refused without any effect. `reason` says why and what to do.

    With `retryable`, only another operation in progress is in the way, so a retry may succeed in a few seconds.
    """

    reason: str
    retryable: bool = False


class NotLeader(Message, frozen=True, tag=Tag.NOT_LEADER):
    """The definite reply of a node that does not lead the group. `node` and `address` hint at the leader, if not 0."""

    group_id: int
    node: int
    address: str = ""
    incarnations: Incarnations = ()
    is_sick: bool = False  # The sender of this reply should get no reads of other ranges either.


class GroupNotFound(Message, frozen=True, tag=Tag.GROUP_NOT_FOUND):
    """The definite reply of a node that has no replica of the group."""

    group_id: int


class Busy(Message, frozen=True, tag=Tag.BUSY):
    """The definite reply of a node whose inbox, memtable or disk is at a limit. The sender should retry shortly.

    `reason` explains a lasting condition, such as a full disk, to the user. `overloaded` asks a client to send fewer
    requests at once (txn/client/connection/flow_control.py).
    """

    reason: str = ""
    overloaded: bool = False


OVERLOADED = Busy("", overloaded=True)


class ChangeMembers(AdminRequest, Message, frozen=True, tag=Tag.CHANGE_MEMBERS):
    """A request that the leader make these nodes the voters and learners. `Done` follows when the change is applied.

    `expected_voters` are the voters against which the change was planned. It is refused if they have changed, since a
    stale plan could leave a majority of dead voters.
    """

    voters: tuple[int, ...]
    learners: tuple[int, ...]
    expected_voters: tuple[int, ...]


class TransferLeader(AdminRequest, Message, frozen=True, tag=Tag.TRANSFER_LEADER):
    """A request that the leader transfer leadership to the replica on `node`. `Done` means that it has started."""

    node: int


class GetProgress(AdminRequest, Message, frozen=True, tag=Tag.GET_PROGRESS):
    """A request for the leader's view of each member's log. The reply is `ProgressResponse`."""

    # Snapshots use the reply for flow control, so this request must not overtake their chunks through a third node.
    keeps_order: ClassVar[bool] = True


class ProgressResponse(Message, frozen=True, tag=Tag.PROGRESS_RESPONSE):
    """The leader's last index, and the (node, match index) of every other member, including learners."""

    last_index: int
    match: tuple[tuple[int, int], ...]
    copying_to: tuple[int, ...] = ()  # The nodes to which this node is sending a snapshot of any group.


class GetDurableState(AdminRequest, Message, frozen=True, tag=Tag.GET_DURABLE_STATE):
    """A request for the durable state of any replica. The reply is `DurableStateResponse` or `GroupNotFound`."""


class DurableStateResponse(Message, frozen=True, tag=Tag.DURABLE_STATE_RESPONSE):
    """The durable state of a replica.

    `index` is its durable applied index, or 0 while it waits for its first snapshot. `merge_id` is the merge for which
    it is durably frozen, or 0.
    """

    replica_id: int
    index: int
    merge_id: int


class DropReplica(Message, frozen=True, tag=Tag.DROP_REPLICA):
    """A notice that the cluster catalog has removed this node's replica of the group, if its id is at most this one."""

    group_id: int
    replica_id: int


class ReadIndexGrant(Message, frozen=True, tag=Tag.READ_INDEX_GRANT):
    """The leader's permission to serve a follower read once `index` is applied (node/replica/follower_reads.py)."""

    index: int
