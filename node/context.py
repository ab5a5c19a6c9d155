"""The interface between replicas and the store that steps them.

Replicas and their managers depend on the base classes here, and never on the store or its dispatcher. These are base
classes and not protocols, because mypyc compiles a call through a base class to a direct C call.
"""

from typing import TYPE_CHECKING, Any

from mypy_extensions import mypyc_attr

from node.budget import ReplyBudget
from node.codec import Dispatchable
from node.config import Settings
from node.flow import Done, Flow
from node.machine import Request
from node.messages import NotLeader
from node.ports import Identity, StatePort
from node.raft.messages import Message

if TYPE_CHECKING:
    from node.group import Group
    from node.records import Records
    from node.replicas import Replicas
    from node.snapshots import Snapshots
    from node.timers import Timers


@mypyc_attr(allow_interpreted_subclasses=True)  # The simulator subclasses the store.
class StoreContext:
    """The state and operations that all replicas of a node share.

    A replica cannot step the store, see connections, or reach the dispatcher's queues through this class. Add a member
    only if it serves each replica. Pass a collaborator that only a manager needs to that manager's constructor.
    """

    # The managers that a replica calls while it handles a `Ready`. They are here so that each of 10,000 replicas does
    # not need four more references. The subclass creates them, because they take the context as an argument.
    records: "Records"  # Collects the step's log write.
    replicas: "Replicas"  # Finds, splits, merges and destroys replicas.
    snapshots: "Snapshots"  # Sends and installs snapshots.
    timers: "Timers"  # Schedules Raft deadlines and the timeouts of parked requests.

    def __init__(self, identity: Identity, settings: Settings, state: StatePort, now: float) -> None:
        self.identity = identity  # The ids of the cluster and the node, and the node's incarnation.
        self.settings = settings  # The node's configuration.
        self.state = state  # The applied data of all replicas.
        self.now = now  # The time of the current step, in seconds of the node's clock.
        self.steps = 0  # The number of the current step.
        self.looks = 0  # The number of keys that queries have scanned in this step. Each read adds its own.
        self.budget = ReplyBudget()  # The unsent reply bytes. While its total is 0, reads skip `rejects_read`.

    # -- scheduling ------------------------------------------------------------------------------------------------

    def touch(self, group: "Group") -> None:
        """Update a replica's clock, and have it handle its `Ready` before this step ends."""
        raise NotImplementedError

    def answered(self, group: "Group") -> None:
        """Schedule a replica that has received an acknowledgement, if its Raft core now has work."""
        raise NotImplementedError

    def apply_soon(self, group: "Group") -> None:
        """Have a replica apply its committed entries after this step's log write has been handed to the disk."""
        raise NotImplementedError

    def stir(self, number: int) -> None:
        """Record that a group's replica was removed, so that the next node heartbeat reports the change."""
        raise NotImplementedError

    def start(self, flow: Flow[Any], done: Done | None = None) -> None:
        """Run a coroutine in the background. It never runs while a replica handles a `Ready`."""
        raise NotImplementedError

    # -- messages --------------------------------------------------------------------------------------------------

    def send_raft(self, group: "Group", target: int, message: Message) -> None:
        """Send a Raft message to another replica of the group when this step ends."""
        raise NotImplementedError

    def reply(self, request: Request, reply: Dispatchable) -> None:
        """Answer a request."""
        raise NotImplementedError

    def redirect(self, group: int, node: int) -> NotLeader:
        """Return the reply that names `node` as the likely leader, with its address if that is known."""
        raise NotImplementedError

    def is_cut_off(self) -> bool:
        """Return whether this node cannot reach a majority of the placement driver's members."""
        raise NotImplementedError

    # -- flow control ----------------------------------------------------------------------------------------------

    def rejects_read(self, request: Request) -> bool:
        """Answer a query with `OVERLOADED` if its connection has no room for rows. Returns whether it did."""
        raise NotImplementedError

    def postpones(self, request: Request) -> bool:
        """Defer a long query because this step's scan budget is spent. Returns False if the query must run now."""
        raise NotImplementedError

    def hand_over(self, request: Request) -> None:
        """Dispatch a request to its replica again after it was parked."""
        raise NotImplementedError


class PeerLinks:
    """The connections to other nodes, as the managers of replicas use them."""

    def __init__(self) -> None:
        self.link_of: dict[int, int] = {}  # The connection to each connected node. Only the subclass changes it.

    def support(self, node: int, body: bytes, now: float) -> None:
        """Send an encoded liveness message to a node when this step ends."""
        raise NotImplementedError

    def snapshot(self, node: int, payload: Any) -> bool:
        """Send a snapshot chunk to a node when this step ends. Returns False if the node is not connected."""
        raise NotImplementedError
