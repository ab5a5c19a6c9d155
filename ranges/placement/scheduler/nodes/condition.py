"""The derivation of what a node may do, and why. The scheduling rules and the reports ask only its `Condition`."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from argosy.ranges.placement.protocol.conditions import Sickness
from argosy.ranges.placement.protocol.config import LOW_FILL, SHED_FILL, SICK_SECONDS
from argosy.ranges.placement.scheduler.nodes.room import Room
from argosy.ranges.placement.scheduler.nodes.sickness import leader_share
from argosy.ranges.placement.scheduler.nodes.view import NodeView
lazy from argosy.node.base.stalls import Stall, decode_stall
lazy from argosy.node.base.terminal import format_size


@dataclass(frozen=True, slots=True)
class Condition:
    """The restrictions on a node. `name` and `reason` describe the gravest of their causes.

    - `may_keep`: its replicas need not be rebuilt elsewhere.
    - `may_receive`: it can take a replica or a leadership that must move.
    - `wants_replicas`: it also takes replicas for the sake of balance, and repairs prefer it.
    - `is_steady`: it takes part in evening out counts, and can relay timestamps.
    - `leader_share`: the share of its replicas up to which balancing gives it leaderships.
    - `must_yield`, `must_shed`: it gives away all its leaderships, or some of its replicas.
    - `is_sick`: it has just had a symptom, which makes the cluster unhealthy.
    """

    name: str = "healthy"
    reason: str = ""
    may_keep: bool = True
    may_receive: bool = True
    wants_replicas: bool = True
    is_steady: bool = True
    leader_share: float = 1.0
    must_yield: bool = False
    must_shed: bool = False
    is_sick: bool = False
    verb: str = "is"

    def describe(self, node: int) -> str:
        """Return a clause such as "node 2 is full" or "node 2 has a slow disk"."""
        return f"node {node} {self.verb} {self.name}"

    def restricted_by(self, other: "Condition") -> "Condition":
        """Return this condition with the restrictions of another too."""
        return replace(
            self,
            may_keep=self.may_keep and other.may_keep,
            may_receive=self.may_receive and other.may_receive,
            wants_replicas=self.wants_replicas and other.wants_replicas,
            is_steady=self.is_steady and other.is_steady,
            leader_share=min(self.leader_share, other.leader_share),
            must_yield=self.must_yield or other.must_yield,
            must_shed=self.must_shed or other.must_shed,
        )


HEALTHY = Condition()
_LAST_RESORT = Condition(wants_replicas=False, is_steady=False, leader_share=0.0)
_OUT_OF_SERVICE = replace(_LAST_RESORT, may_receive=False)
_FULL = replace(_OUT_OF_SERVICE, name="full")
_HUNG = replace(_OUT_OF_SERVICE, name="hung disk", verb="has a")
_SICK = replace(_LAST_RESORT, verb="has a", must_yield=True, is_sick=True)


def condition_of(view: NodeView, room: Room, sickness: Sickness | None, is_dead: bool, is_lagging: bool) -> Condition:
    """Return a node's condition. `is_lagging` says that a learner on it has recently failed to catch up in time."""
    if view.state == "removed" or is_dead:
        return replace(_OUT_OF_SERVICE, name="removed" if view.state == "removed" else "dead", may_keep=False)
    result = HEALTHY
    for finding in _findings(view, room, sickness, is_lagging):
        result = finding if result is HEALTHY else result.restricted_by(finding)
    return result


def _findings(view: NodeView, room: Room, sickness: Sickness | None, is_lagging: bool) -> Iterator[Condition]:
    """Yield each thing that restricts a node, the gravest first."""
    if sickness is not None and sickness.age < SICK_SECONDS:
        yield replace(_SICK, name=sickness.name, reason=sickness.evidence)
    if not view.is_responsive:
        yield replace(_OUT_OF_SERVICE, name="silent", reason=f"it has been silent for {view.silent_seconds:.0f} s")
    if view.state != "up":
        is_draining = view.state == "draining"
        yield replace(_OUT_OF_SERVICE, name=view.state, may_keep=is_draining, must_yield=is_draining)
    if view.write_stall_reason:  # Such a node transfers its leaderships by itself.
        is_hung = decode_stall(view.write_stall_reason) is Stall.HUNG_DISK and room.free > 0
        yield replace(_HUNG if is_hung else _FULL, reason=view.write_stall_reason)
    if (fill := room.fill(-room.incoming)) >= LOW_FILL:  # without the running moves
        reason = f"it stores {format_size(room.used)}, and has room for {format_size(max(0, room.free))} more"
        must_shed = fill >= SHED_FILL
        yield Condition("nearly full" if must_shed else "filling", reason, wants_replicas=False, must_shed=must_shed)
    if sickness is not None:
        share = leader_share(sickness)
        limits = Condition(leader_share=share) if share else replace(_LAST_RESORT, must_yield=True)
        yield replace(limits, name="recovering", reason=f"it had a {sickness.name} {sickness.age:.0f} s ago")
    if view.starved:  # It would soon lose its leaders again, and snapshots add to its load.
        yield replace(_LAST_RESORT, name="starved", reason="its heartbeats come late, as with a lack of CPU")
    if is_lagging:
        yield Condition("lagging", "a new replica on it has not caught up in time", wants_replicas=False)
    if view.is_warming:
        yield Condition("verifying", "it is verifying its rows after a start", leader_share=0.0)
