"""The record of everything that the placement driver knows about a node."""

from argosy.node.base.records import Record
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.conditions import NodeVitals
from argosy.ranges.placement.protocol.config import SUSPECT_SECONDS


class NodeView(Record):
    """A node as the scheduler sees it.

    `silent_seconds` is the time since its last heartbeat. `connected` is False if there is no connection to the node,
    which reveals a stopped process sooner than silence does. `starved` is True if its recent heartbeats were
    repeatedly late, as those of a node that is short of CPU are. `first_store` is set for the further stores of
    `argosy start --cores`. `is_warming` is True while it verifies its rows after a start.
    """

    node: int
    locality: Locality
    state: str
    silent_seconds: float
    write_stall_reason: str = ""
    connected: bool = True
    starved: bool = False
    first_store: int = 0
    is_warming: bool = False
    vitals: NodeVitals | None = None
    labels: tuple[tuple[str, str], ...] = ()

    @property
    def is_responsive(self) -> bool:
        """Whether the node has sent a recent heartbeat."""
        return self.silent_seconds < SUSPECT_SECONDS

    @property
    def machine(self) -> int:
        """The id that the node shares with the other stores of its supervisor. They stop and fail together."""
        return self.first_store or self.node
