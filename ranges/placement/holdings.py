"""What the reporter sees of its node, and does to it.

Owns the reading of a host's groups for reports, and hands on what the answers say. Does not own the groups.
Read next: ranges/placement/reporter.py, node/host.py.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from node.host import Host
from node.ports import Identity
from ranges.descriptor import Descriptor
from ranges.machine import RangeMachine
from ranges.messages import StaleSpan
from ranges.placement.config import BROKEN_LINK_SECONDS
from ranges.placement.leaving import twice
from ranges.placement.messages import ReportTaken

Learn = Callable[[tuple[tuple[int, str], ...], tuple[tuple[int, str], ...]], None]


class Stamp(NamedTuple):
    """A replica of this node in numbers: what its report would say is another one only if these are others.

    `term` is the one in which it leads, 0 if it does not, or is no range's; `epoch` is (span version, configuration
    version); `size` is in bytes; `asked` counts requests that came while it led.
    """

    replica: int
    term: int
    epoch: tuple[int, int]
    size: int
    asked: int


@dataclass(frozen=True, slots=True)
class Held:
    """A replica of this node, as it can be reported.

    `descriptor` is None for group 0 and for replicas that wait for their first snapshot; `beside` is the right side
    of its last split.
    """

    group: int
    stamp: Stamp
    descriptor: Descriptor | None
    next_replica: int
    beside: Descriptor | None


class Holdings:
    """The replicas of a host. It is made with who learns addresses of nodes (none: unchanged), and those of group 0."""

    def __init__(self, host: Host, learn: Learn, silent: dict[int, float]) -> None:
        self._host = host
        self._learn = learn
        self._silent = silent

    def who(self) -> Identity:
        """The node, in its present life."""
        return self._host.identity

    def now(self) -> float:
        """Seconds of the host's clock."""
        return self._host.now

    def short(self) -> str:
        """Why the node takes no writes; empty if it does."""
        return self._host.short()

    def quarantined(self) -> list[tuple[int, int]]:
        """Return the group and replica id of each damaged replica."""
        return sorted(self._host.replicas.quarantined.items())

    def inconsistent(self) -> list[int]:
        """Return the groups whose replicas differ without a majority."""
        return self._host.scrubber.inconsistent()

    def unreachable(self) -> tuple[int, ...]:
        """Return the nodes to which this one has had no link for BROKEN_LINK_SECONDS."""
        return self._host.outbox.unreachable(self._host.now, BROKEN_LINK_SECONDS)

    def changed(self) -> Iterable[int]:
        """Groups that were stepped, have come or gone since the last call (all at first); who sleeps costs nothing."""
        return self._host.take_stirred()

    def stamp(self, group: int) -> Stamp | None:
        """The replica of a group in numbers, None if there is none (any more); costs little."""
        found = self._host.replicas.groups.get(group)
        if found is None:
            return None
        machine = found.machine
        if type(machine) is not RangeMachine:
            return Stamp(found.replica, 0, (0, 0), 0, 0)
        epoch = machine.span_version, machine.configuration.version
        return Stamp(found.replica, found.leading, epoch, machine.size, machine.asked)

    def held(self, group: int) -> Held | None:
        """The replica of a group, None if there is none (any more)."""
        stamp = self.stamp(group)
        if stamp is None:
            return None
        machine = self._host.replicas.groups[group].machine
        if type(machine) is not RangeMachine:
            return Held(group, stamp, None, 0, None)
        refusal = machine.refusal(0)  # names the right side of the last split beside the range itself
        beside = refusal.descriptors[1] if type(refusal) is StaleSpan and len(refusal.descriptors) > 1 else None
        return Held(group, stamp, machine.descriptor, machine.configuration.next_replica, beside)

    def learn(self, reply: ReportTaken) -> None:
        """Take in what it says of nodes: who is silent is for the replica of group 0, if there comes to be one here."""
        self._learn(reply.addresses, reply.routes)
        self._silent.clear()
        self._silent.update((node, silent / 1000) for node, silent in reply.silent)

    def drop(self, group: int, replica: int) -> None:
        """Destroy a replica that the catalog confirms as removed, and any with a smaller id; not one that its heir here
        may still absorb (M3)."""
        if not self._is_awaited(group):
            self._host.replicas.drop(group, replica)

    def leave(self) -> None:
        """The node was removed from the cluster, which is for ever: end it."""
        self._host.left = True
        self._host.stopped = (
            f"node {self._host.identity.node} was removed from its cluster, which is for ever: all that it held lies "
            "on other nodes. Its directory may be deleted; to come back, start on an empty one with --join"
        )

    def give_way(self, address: str) -> None:
        """Another process runs as this node: end this one, as two of them can lose writes."""
        self._host.outlived = address
        self._host.stopped = twice(self._host.identity.node, address)

    def _is_awaited(self, group: int) -> bool:
        """The heir's replica may still come to the entry by which it absorbs this one, and must find it."""
        groups = self._host.replicas.groups
        machine = groups[group].machine if group in groups else None
        if not isinstance(machine, RangeMachine) or not machine.frozen or machine.heir not in groups:
            return False
        heir = groups[machine.heir].machine
        return not isinstance(heir, RangeMachine) or heir.ended < machine.frozen
