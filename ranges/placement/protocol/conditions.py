"""Messages about the space and speed of nodes, the rate of snapshots, and the scheduler's history."""

from typing import ClassVar, NamedTuple

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.liveness.delays import MICROSECONDS, Delay
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.config import SNAPSHOT_RATE_MAX, SNAPSHOT_RATE_MIN
from argosy.ranges.placement.protocol.requests import PdCommand, require


class NodeVitals(Message, frozen=True, tag=Tag.NODE_VITALS):
    """The measurements that a node sends with each heartbeat. Sizes are in bytes.

    - `capacity`: the size of its file system or its `--max-disk`, whichever is less. It is 0 if unknown.
    - `used`: the pages that hold its rows.
    - `room`: how much more it can store. This is negative inside the reserve.
    - `reusable`, `free`: its own free pages, and the blocks above the reserve that it shares with all users of
      `file_system`. Their sum can exceed `room`.
    - `sync`: the time that a write to its log takes, less what its size explains.
    - `measured_sync`: the recent microseconds of such a write in full.
    - `lag`: the lateness of its timers, by which a busy event loop also lengthens the other delays.
    - `round_trips`: the time that each partner takes to grant support.
    """

    capacity: UInt = 0
    used: UInt = 0
    room: int = 0
    reusable: UInt = 0
    free: UInt = 0
    file_system: UInt = 0
    sync: Delay = Delay()
    lag: Delay = Delay()
    round_trips: tuple[tuple[int, Delay], ...] = ()
    measured_sync: UInt = 0

    @property
    def sync_seconds(self) -> float:
        """The sync time that reports show."""
        return max(self.measured_sync, self.sync.recent) / MICROSECONDS


class Sickness(NamedTuple):
    """The last symptom of a node, which was seen `age` seconds ago. `relapses` counts its earlier illnesses."""

    node: int
    name: str
    evidence: str
    relapses: int = 0
    age: float = 0.0


class SetSnapshotRate(PdCommand, Message, frozen=True, tag=Tag.SET_SNAPSHOT_RATE):
    """A command that limits the bytes of snapshots that each node sends in a second. With 0, there is no limit."""

    rate: int
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Raise ValueError if the rate is out of range."""
        require(
            not self.rate or SNAPSHOT_RATE_MIN <= self.rate <= SNAPSHOT_RATE_MAX,
            f"the rate must be from {SNAPSHOT_RATE_MIN >> 10}K to {SNAPSHOT_RATE_MAX >> 40}T, or 0 for no limit",
        )


class GetHistory(ServiceRequest, Message, frozen=True, tag=Tag.GET_HISTORY):
    """A query for the changes that a node has made to ranges while it led the placement driver."""

    permission: ClassVar[Permission] = "inspect"


class RangeChange(NamedTuple):
    """An operator that began `age` seconds ago. `outcome` is "running", "done" or "unconfirmed"."""

    age: float
    group_id: int
    change: str
    reason: str
    outcome: str


class HistoryResponse(Message, frozen=True, tag=Tag.HISTORY_RESPONSE):
    """The recent changes. The present leader adds a sentence for each thing that the scheduler wants but cannot do."""

    changes: tuple[RangeChange, ...]
    obstacles: tuple[str, ...]
