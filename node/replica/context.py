"""The interface between replicas and the store that steps them.

Replicas and their managers depend on the base classes here, and never on the store or its dispatcher. These are base
classes and not protocols, because mypyc compiles a call through a base class to a direct C call.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from mypy_extensions import mypyc_attr

from argosy.node.base.codec import Dispatchable
from argosy.node.base.config import NodeSettings
from argosy.node.base.coroutine import Coro, DoneCallback
from argosy.node.protocol.denials import Denied, internal_error_reply
from argosy.node.protocol.messages import Busy, NotLeader
from argosy.node.protocol.ports import NodeIdentity, StateStorePort
from argosy.node.protocol.state_machine import Request, StateMachine
from argosy.node.raft.messages import Entry
from argosy.node.raft.rows import RaftRow
from argosy.node.replica.observer import ReplicaObserver
from argosy.node.replica.reply_budget import ReplyBudget

if TYPE_CHECKING:
    from argosy.node.replica.lifecycle import ReplicaManager
    from argosy.node.replica.log_writes import LogWriteBatcher
    from argosy.node.replica.replica import Replica
    from argosy.node.replica.snapshots import SnapshotManager
    from argosy.node.replica.timers import ReplicaTimers

OutgoingRows = tuple["Replica", Sequence[RaftRow]]  # Raft messages, with their sender.


@mypyc_attr(allow_interpreted_subclasses=True)  # The simulator subclasses the store.
class StoreContext:
    """The state and operations that all replicas of a node share.

    A replica cannot step the store, see connections, or reach the dispatcher's queues through this class. Add a member
    only if it serves each replica. Pass a collaborator that only a manager needs to that manager's constructor.
    """

    # The managers that a replica calls while it advances. They are here so that each of 10,000 replicas does
    # not need four more references. The subclass creates them, because they take the context as an argument.
    log_batcher: "LogWriteBatcher"  # Collects the step's log write.
    replicas: "ReplicaManager"  # Finds, splits, merges and destroys replicas.
    snapshots: "SnapshotManager"  # Sends and installs snapshots.
    timers: "ReplicaTimers"  # Schedules Raft deadlines and the timeouts of parked requests.

    def __init__(self, identity: NodeIdentity, settings: NodeSettings, state: StateStorePort, now: float) -> None:
        self.identity = identity  # The ids of the cluster and the node, and the node's incarnation.
        self.settings = settings  # The node's configuration.
        self.state = state  # The applied data of all replicas.
        self.now = now  # The time of the current step, in seconds of the node's clock.
        self.steps = 0  # The number of the current step.
        self.answered_entries = 0  # The log entries that this node's leaders have answered since its start.
        self.entry_seconds = 0.0  # The summed latency of those entries.
        self.keys_scanned = 0  # The number of keys that queries have scanned in this step. Each read adds its own.
        # Whether this step has found so much room on the disk and in the memtables that no command needs a check.
        self.has_ample_room = False
        # The unsent reply bytes. While its total is 0, reads skip `reject_read_if_over_budget`.
        self.reply_budget = ReplyBudget(settings.memory_scale)
        # Until then, this node is sick, and answers follower reads and unchunked commits with `NotLeader`. Only the
        # placement driver's responses extend the time, so the node serves again during an outage.
        self.avoided_until = float("-inf")
        self.observer = ReplicaObserver()  # The node's owner may replace it before the first step.

    # -- scheduling ------------------------------------------------------------------------------------------------

    def schedule(self, replica: "Replica") -> None:
        """Update a replica's clock, and have it advance before this step ends."""
        raise NotImplementedError

    def schedule_after_input(self, acknowledged: list["Replica"], advanced: list["Replica"]) -> None:
        """Note the replicas that have received an acknowledgement, and schedule the `advanced` ones."""
        raise NotImplementedError

    def hold_entries(self, replica: "Replica", first_index: int, entries: Sequence[Entry]) -> None:
        """Keep newly committed entries from being applied until their pages are in memory."""
        raise NotImplementedError

    def schedule_apply(self, replica: "Replica") -> None:
        """Have a replica apply its committed entries after this step's log write has been handed to the disk."""
        raise NotImplementedError

    def mark_changed(self, group_id: int) -> None:
        """Record that a group's replica was removed, so that the next node heartbeat reports the change."""
        raise NotImplementedError

    def start_task(self, coroutine: Coro[Any], done: DoneCallback | None = None) -> None:
        """Run a coroutine in the background. It never runs while a replica advances."""
        raise NotImplementedError

    # -- messages --------------------------------------------------------------------------------------------------

    def send_raft(self, outgoing: Sequence[OutgoingRows]) -> None:
        """Send the Raft messages of these replicas when this step ends."""
        raise NotImplementedError

    def reply(self, request: Request, reply: Dispatchable) -> None:
        """Answer a request."""
        raise NotImplementedError

    def failure_reply(self, request: Request, error: BaseException, machine: StateMachine | None = None) -> Denied:
        """Contain the error of a request that has had no effect, and return its reply. `machine` has evaluated it."""
        reply = internal_error_reply(f"{type(request.message).__name__} on node {self.identity.node}", error)
        if machine is not None:
            machine.drop_caches()
        return reply

    def redirect(self, group_id: int, node: int) -> NotLeader:
        """Return the reply that names `node` as the likely leader, with its address if that is known."""
        raise NotImplementedError

    def is_partitioned(self) -> bool:
        """Return whether this node cannot reach a majority of the placement driver's members."""
        raise NotImplementedError

    def has_state_to_hand_over(self) -> bool:
        """Return whether the new leader of some group has yet to fetch something from this node's memory."""
        raise NotImplementedError

    # -- flow control ----------------------------------------------------------------------------------------------

    def refuse_command(self, request: Request) -> Busy | None:
        """Return the reply to a command for which the disk or the memtables have no room, or None."""
        raise NotImplementedError

    def reject_read_if_over_budget(self, request: Request) -> bool:
        """Answer a query with `OVERLOADED` if its connection has no reply budget left. Returns whether it did."""
        raise NotImplementedError

    def try_defer(self, request: Request) -> bool:
        """Defer a long query because this step's scan budget is spent. Returns False if the query must run now."""
        raise NotImplementedError

    def await_timestamp(self, replica: "Replica", request: Request) -> None:
        """Fetch a timestamp for a request, and then pass it to its replica again."""
        raise NotImplementedError

    def dispatch_to_replica(self, request: Request) -> None:
        """Dispatch a request to its replica again after it was parked."""
        raise NotImplementedError


class PeerConnections:
    """The connections to other nodes, as the managers of replicas use them."""

    def __init__(self) -> None:
        # The connection to each connected node. Only the subclass changes it.
        self.connection_by_node: dict[int, int] = {}

    def send_support(self, node: int, body: bytes, now: float) -> None:
        """Send an encoded liveness message to a node when this step ends."""
        raise NotImplementedError

    def send_snapshot_chunk(self, node: int, payload: Any) -> bool:
        """Send a snapshot chunk to a node when this step ends. Returns False if the node is not connected."""
        raise NotImplementedError
