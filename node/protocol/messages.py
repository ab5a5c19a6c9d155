"""Messages that a host itself understands, whatever the group replicates; class tags 16 to 39.

Owns the replies of routing and the orders that change a group. Raft's own messages have tags 1 to 15
(node/protocol/raft_codec.py). Does not own what machines say (ranges/, txn/). Read next: node/raftstore/store.py.
"""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.requests import AdminRequest
from argosy.node.protocol.tags import Tag


class Done(Message, frozen=True, tag=Tag.DONE):
    """It is done."""


class Refused(Message, frozen=True, tag=Tag.REFUSED):
    """It was not done, and nothing changed; the text says why and what to do.

    `soon`: only something else that is under way hinders it, so the same may be taken in some seconds.
    """

    reason: str
    retryable: bool = False


class NotLeader(Message, frozen=True, tag=Tag.NOT_LEADER):
    """This node does not lead the group; `node`, at `address`, may (0: nobody known). Definite: not proposed."""

    group_id: int
    node: int
    address: str = ""


class GroupNotFound(Message, frozen=True, tag=Tag.GROUP_NOT_FOUND):
    """This node has no replica of the group. Definite."""

    group_id: int


class Busy(Message, frozen=True, tag=Tag.BUSY):
    """A limit is reached (inbox, overlay, room on the disk): send again a little later. Definite.

    `why` is for people, where it will last: a full disk, and what to do about it. `overloaded` asks a client to
    send fewer requests at once (txn/client/flow_control.py).
    """

    reason: str = ""
    overloaded: bool = False


OVERLOADED = Busy("", overloaded=True)


class ChangeMembers(AdminRequest, Message, frozen=True, tag=Tag.CHANGE_MEMBERS):
    """Order to a group's leader: these nodes shall be its voters and learners. Done when it is applied.

    `before`: the nodes whose replicas voted when it was decided; Refused where others do by now.
    """

    voters: tuple[int, ...]
    learners: tuple[int, ...]
    expected_voters: tuple[int, ...]


class TransferLeader(AdminRequest, Message, frozen=True, tag=Tag.TRANSFER_LEADER):
    """Order to a group's leader: hand leadership to the replica on this node. Done when it has been asked."""

    node: int


class GetProgress(AdminRequest, Message, frozen=True, tag=Tag.GET_PROGRESS):
    """Query to a group's leader: how far is each member? The answer is `ProgressIs`."""

    # Snapshots use the reply for flow control, so this request must not overtake their chunks through a third node.
    keeps_order: ClassVar[bool] = True


class ProgressResponse(Message, frozen=True, tag=Tag.PROGRESS_RESPONSE):
    """The leader's last index, and (node, match) of each other member, learners too."""

    last_index: int
    match: tuple[tuple[int, int], ...]


class GetDurableState(AdminRequest, Message, frozen=True, tag=Tag.GET_DURABLE_STATE):
    """Question to a node, not to a leader: what does its replica of this group hold durably? -> DurableIs | NoGroup"""


class DurableStateResponse(Message, frozen=True, tag=Tag.DURABLE_STATE_RESPONSE):
    """The replica's id, the index up to which its rows are durable (0: it waits for its first snapshot), and the
    merge for which it has durably stopped (0: none)."""

    replica_id: int
    index: int
    merge_id: int


class DropReplica(Message, frozen=True, tag=Tag.DROP_REPLICA):
    """Order to a node: the catalog says that its replica of this group, with this id or a smaller one, is removed."""

    group_id: int
    replica_id: int


class ReadIndexGrant(Message, frozen=True, tag=Tag.READ_INDEX_GRANT):
    """The leader's leave: whoever asked may answer by itself once it has applied this index (node/replica/follower_reads.py)."""

    index: int
