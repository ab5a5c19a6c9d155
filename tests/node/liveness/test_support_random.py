"""Tests of support in random schedules: a supporter never withdraws while the requester still counts on it.

Clocks drift up to the limit, ticks come late, and nodes restart. Messages are lost, delayed, duplicated and reordered.
"""

import heapq
import random

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import NodeSettings
from argosy.node.liveness.support import SupportManager
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.messages import SupportWithdrawn

RATE_ERROR = 0.1
SETTINGS = NodeSettings(support_seconds=0.7, support_interval_seconds=0.2, clock_rate_error=RATE_ERROR)
NODES = (1, 2, 3)
SECONDS = 30.0
FAULT_FREE_SECONDS = 3.0


class SupportNode:
    """One incarnation of a node, with its support manager and its clock."""

    def __init__(self, node: int, incarnation: int, rate: float, clock_offset: float, now: float) -> None:
        self.incarnation = incarnation
        self.rate = rate
        self.clock_offset = clock_offset
        self.table = SupportTable()
        self.support = SupportManager(
            node, incarnation, SETTINGS, self.table, self.clock(now), restarted=incarnation > 1
        )

    def clock(self, now: float) -> float:
        return self.clock_offset + self.rate * now


class Schedule:
    """A random run of three nodes. Nodes 1 and 2 request support from each other, and node 1 also from node 3."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.now = 0.0
        self.fault_free = False
        # The probability of a lost message, and of each other fault.
        self.fault_rate = self.rng.choice((0.02, 0.1, 0.3))
        # A heap of (time, sequence, source, target, message). A message of None stands for a tick.
        self.events: list[tuple[float, int, int, int, bytes | None]] = []
        self.sequence = 0
        self.checked = 0
        self.members = {node: self.start_node(node, 1) for node in NODES}
        for node in NODES:
            self.enqueue(0.0, node, node, None)

    def start_node(self, node: int, incarnation: int) -> SupportNode:
        rate = self.rng.choice((1 - RATE_ERROR, 1 + RATE_ERROR, self.rng.uniform(1 - RATE_ERROR, 1 + RATE_ERROR)))
        member = SupportNode(node, incarnation, rate, self.rng.uniform(0.0, 1000.0), self.now)
        member.support.set_peers({1: (1, 2, 3), 2: (1, 2), 3: (3,)}[node])
        return member

    def enqueue(self, delay: float, source: int, target: int, body: bytes | None) -> None:
        self.sequence += 1
        heapq.heappush(self.events, (self.now + delay, self.sequence, source, target, body))

    def should_fail(self) -> bool:
        return not self.fault_free and self.rng.random() < self.fault_rate

    def run(self, until: float) -> None:
        while self.events and self.events[0][0] <= until:
            self.now, _, source, target, body = heapq.heappop(self.events)
            member = self.members[target]
            if body is not None:
                member.support.receive(source, decode(body), member.clock(self.now))
                if self.rng.random() < 0.5:
                    member.support.tick(member.clock(self.now))
            else:
                self.tick(target)
            self.take_ready(target)
            self.check()

    def tick(self, node: int) -> None:
        if self.should_fail() and self.rng.random() < 0.2:
            self.members[node] = self.start_node(node, self.members[node].incarnation + 1)
        member = self.members[node]
        if self.should_fail():
            member.support.on_disconnected(self.rng.choice(NODES))
        member.support.tick(member.clock(self.now))
        pause = self.rng.uniform(0.0, 2.0) if self.should_fail() else self.rng.uniform(0.0, 0.1)
        self.enqueue(pause, node, node, None)

    def take_ready(self, node: int) -> None:
        support = self.members[node].support
        ready = support.ready()
        for each in ready.inputs:
            if type(each) is SupportWithdrawn and not self.should_fail():
                support.finish_withdrawal(each.node)
        for target, message in ready.messages:
            if self.should_fail():
                continue
            for _ in range(2 if self.should_fail() else 1):
                delay = self.rng.uniform(0.0, 2.0) if self.should_fail() else self.rng.uniform(0.0, 0.02)
                self.enqueue(delay, node, target, encode(message))
        for other in NODES:
            if self.fault_free or self.rng.random() < 0.2:
                support.finish_withdrawal(other)

    def check(self) -> None:
        """Check that the supporter of each valid grant is still in that epoch, or in its restart grace period."""
        for requester, member in self.members.items():
            for supporter, (epoch, _) in member.table.supported_by.items():
                if member.table.is_supported_by(supporter, member.clock(self.now)):
                    other = self.members[supporter]
                    in_grace_period = other.clock(self.now) < other.support.grace_until
                    assert in_grace_period or other.table.supporting.get(requester) == epoch, (
                        f"at {self.now}: node {requester} counts on epoch {epoch} of node {supporter}, which "
                        f"supports {other.table.supporting}"
                    )
                    self.checked += 1


@pytest.mark.sampled(every=7)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(60))
def test_support_outlasts_every_valid_grant(seed: int) -> None:
    schedule = Schedule(seed)
    schedule.run(SECONDS)
    schedule.fault_free = True
    schedule.run(SECONDS + FAULT_FREE_SECONDS)
    for requester, supporter in ((1, 2), (2, 1), (1, 3)):
        member = schedule.members[requester]
        assert member.table.is_supported_by(supporter, member.clock(schedule.now)), (
            f"node {supporter} must support node {requester} after the faults end"
        )
    assert schedule.checked > 100
