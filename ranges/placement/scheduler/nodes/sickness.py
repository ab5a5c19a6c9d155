"""The detection of nodes whose disk or links are much slower than those of their peers.

A delay is a *symptom* if it exceeds both a floor and a multiple of the background of the median machine
(node/liveness/delays.py). The lateness of the node's own timers is subtracted first, which leaves a node that is merely
busy to balancing by load. From a round trip, the part that distance explains is subtracted too.

A node with a symptom gives up its leaderships, except in groups that have no healthy voter. The placement driver's
leader moves before anything else does. The node then rests, for twice as long after each relapse, and gets its share of
leaderships back gradually.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple
lazy from statistics import median_high, median_low

from argosy.node.liveness.delays import MICROSECONDS, Delay
from argosy.ranges.placement.protocol.conditions import NodeVitals, Sickness
from argosy.ranges.placement.protocol.config import (
    CONFIRM_SECONDS,
    DISTANCE_SECONDS_MAX,
    JUDGED_MACHINES_MIN,
    LAG_FACTOR,
    LOCAL_DISTANCE_SECONDS_MAX,
    RAMP_SECONDS,
    RELAPSES_MAX,
    REST_SECONDS,
    SICK_FACTOR,
    SICKNESS_MEMORY_SECONDS,
    SLOW_LINK_SECONDS,
    SLOW_SYNC_SECONDS,
)
from argosy.ranges.placement.scheduler.nodes.view import NodeView


class _Reading(NamedTuple):
    """A node's delay in seconds. `excess` and `background` leave out what has a harmless explanation."""

    excess: float
    background: float
    measured: float


def leader_share(sickness: Sickness) -> float:
    """Return the share of its replicas that a node may lead. It is 0 during a rest, and then rises to 1."""
    rest_seconds = REST_SECONDS * (1 << sickness.relapses)
    return min(max(0.0, (sickness.age - rest_seconds) / RAMP_SECONDS), 1.0)


class SickList:
    """The nodes that have had a symptom lately. Heartbeat responses pass `records` on to the next leader.

    `restricted` has those that may not lead their full share. They are always a minority of the responsive machines.
    """

    def __init__(self) -> None:
        self.records: dict[int, Sickness] = {}
        self.restricted: dict[int, Sickness] = {}
        self._first_seen: dict[int, float] = {}  # the start of each present symptom
        self._now = 0.0

    def inherit(self, records: Iterable[Sickness], now: float) -> None:
        """Continue from the records of another leader."""
        self.records = {each.node: each for each in records}
        self._first_seen = {}
        self._now = now

    def examine(self, nodes: Mapping[int, NodeView], now: float) -> None:
        """Age the records, and add the symptoms that have lasted for CONFIRM_SECONDS."""
        aged = [each._replace(age=each.age + now - self._now) for each in self.records.values()]
        self.records = {each.node: each for each in aged if each.age < SICKNESS_MEMORY_SECONDS}
        self._now = now
        live = {node: view for node, view in nodes.items() if view.is_responsive and view.state != "removed"}
        symptoms = {each.node: each for each in _symptoms(live)}
        self._first_seen = {node: self._first_seen.get(node, now) for node in symptoms}
        for node, symptom in symptoms.items():
            earlier = self.records.get(node)
            if earlier is not None and not leader_share(earlier):
                self.records[node] = symptom._replace(relapses=earlier.relapses)
            elif now - self._first_seen[node] >= CONFIRM_SECONDS:
                relapses = 0 if earlier is None else min(earlier.relapses + 1, RELAPSES_MAX)
                self.records[node] = symptom._replace(relapses=relapses)
        self._restrict_minority(nodes, {view.machine for view in live.values()})

    def _restrict_minority(self, nodes: Mapping[int, NodeView], live_machines: set[int]) -> None:
        """Restrict the nodes with the latest symptoms, even while their heartbeats are late."""
        machines: set[int] = set()
        self.restricted = {}
        for each in sorted(self.records.values(), key=lambda each: (each.age, each.node)):
            if each.node in nodes and leader_share(each) < 1:
                with_this = machines | {nodes[each.node].machine}
                if len(with_this) < len(live_machines - with_this):
                    machines = with_this
                    self.restricted[each.node] = each


def _symptoms(nodes: Mapping[int, NodeView]) -> Iterator[Sickness]:
    reports = {node: view.vitals for node, view in nodes.items() if view.vitals is not None}
    for node, figures in _outliers(nodes, _link_readings(nodes, reports), SLOW_LINK_SECONDS):
        yield Sickness(node, "slow link", f"round trips to it take up to {figures}; check its network")
    # The writes of a full disk wait for space.
    syncs = {node: _reading(each.sync, each) for node, each in reports.items() if each.room > 0 or not each.capacity}
    for node, figures in _outliers(nodes, syncs, SLOW_SYNC_SECONDS):
        yield Sickness(node, "slow disk", f"a sync takes {figures}; check its disk")


def _reading(delay: Delay, subject: NodeVitals, distance: float = 0.0) -> _Reading:
    measured = delay.recent / MICROSECONDS
    return _Reading(
        excess=measured - distance - LAG_FACTOR * subject.lag.background / MICROSECONDS,
        background=delay.background / MICROSECONDS - distance,
        measured=measured,
    )


def _link_readings(nodes: Mapping[int, NodeView], reports: Mapping[int, NodeVitals]) -> dict[int, _Reading]:
    """Return for each node the round trip that most of the other machines measure to it."""
    readings: defaultdict[int, dict[int, _Reading]] = defaultdict(dict)
    for reporter, vitals in reports.items():
        for node, delay in vitals.round_trips:
            if node not in reports or nodes[node].machine == nodes[reporter].machine:
                continue
            if nodes[node].locality.region != nodes[reporter].locality.region:
                distance = min(2 * delay.least_recent / MICROSECONDS, DISTANCE_SECONDS_MAX)
            else:
                distance = min(2 * delay.least_ever / MICROSECONDS, LOCAL_DISTANCE_SECONDS_MAX)
            readings[node][nodes[reporter].machine] = _reading(delay, reports[node], distance)
    # With a single witness, either end of the link could be at fault.
    return {node: median_low(each.values()) for node, each in readings.items() if len(each) > 1}


def _outliers(
    nodes: Mapping[int, NodeView], readings: Mapping[int, _Reading], floor: float
) -> Iterator[tuple[int, str]]:
    """Yield the nodes that are far slower than the median machine, with both figures."""
    by_machine = {nodes[node].machine: each for node, each in sorted(readings.items(), key=lambda item: item[1])}
    if len(by_machine) < JUDGED_MACHINES_MIN:
        return
    threshold = max(floor, SICK_FACTOR * median_high([each.background for each in by_machine.values()]))
    usual = median_low([each.measured for each in by_machine.values()])
    for node, each in readings.items():
        if each.excess > threshold:
            yield node, f"{each.measured * 1000:,.0f} ms, against {usual * 1000:,.1f} ms for its peers"
