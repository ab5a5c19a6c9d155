"""The helpers that test_controller.py shares with other tests."""

from dataclasses import replace
from typing import Any

from argosy.node.base.codec import encode
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.placement.controller.controller import OperatorController
from argosy.ranges.placement.protocol.messages import (
    ClusterSettings,
    JoinCluster,
)
from tests.ranges.support.catalog_harness import CatalogHarness, FakeGroup

SETTINGS = ClusterSettings(dead_milliseconds=5000)
WHOLE_KEYSPACE = RangeDescriptor(1, b"\x01", b"\xff", 1, 1, ())


class Cluster(CatalogHarness):
    """A catalog with a controller. Every node sends a heartbeat twice a second unless it is in `down`.

    With `scheduling=False` the scheduling loop does not run, so a test can start operators itself.
    """

    def __init__(self, nodes: int, *voters: int, rules: ClusterSettings = SETTINGS, scheduling: bool = True) -> None:
        self.controller = OperatorController(self)
        super().__init__(rules, self.controller.run if scheduling else None)
        self.down: set[int] = set()
        self.sizes: dict[int, int] = {}
        self.catalog.on_become_leader(1)
        for node in range(2, nodes + 1):
            self.call(JoinCluster(bytes((node,)) * 16, f"host{node}:{node}"))
        configuration = Configuration(1, 10, tuple(Member(node, node) for node in voters or (1,)))
        self.groups[1] = FakeGroup(WHOLE_KEYSPACE, configuration, (voters or (1,))[0])
        self.groups[0] = FakeGroup(WHOLE_KEYSPACE, replace(configuration, version=2), 1)
        self.groups[0].descriptor = WHOLE_KEYSPACE.replace(group_id=0)
        self.catalog.configuration = self.groups[0].configuration
        self.report_all()

    def report_all(self) -> None:
        for node in sorted(self.catalog.nodes):
            if node in self.down or self.catalog.nodes[node].state == "removed":
                continue
            reports = [
                group.range_report(self.sizes.get(group_id, 0))
                for group_id, group in sorted(self.groups.items())
                if group_id and group.leader == node
            ]
            self.heartbeat(node, *reports)

    def run_for(self, seconds: float) -> None:
        """Advance time by `seconds`, with heartbeats."""
        for _ in range(int(seconds * 2)):
            self.run(0.5)
            if self.catalog.leader_state is not None:
                self.report_all()

    def voters(self, group: int = 1) -> list[int]:
        return sorted(member.node for member in self.groups[group].configuration.voters)

    def serve(self, message: Any) -> list[Any]:
        """Start an admin request, and return a list that receives its reply."""
        request = Request(0, 9, 0, 0, encode(message), message, self.now)
        return self.start(self.controller.services[type(message)](request))

    def sent_requests(self, group: int = 1) -> list[str]:
        """Return the requests that a group has received, except for progress queries."""
        return [each for each in self.groups[group].received if each != "GetProgress"]


def start(cluster: Cluster, operator: Any) -> list[Any]:
    """Start an operator directly, and return a list that receives whether it succeeded."""
    if cluster.controller.context is None:
        coroutine = cluster.controller.run(cluster.catalog, 1)
        coroutine.send(None)
        coroutine.close()
    context = cluster.controller.context
    assert context is not None
    return cluster.start(cluster.controller.execute(context, operator))


def call_service(cluster: Cluster, message: Any, seconds: float = 3) -> Any:
    """Send an admin request, advance time by `seconds`, and return the reply."""
    replies = cluster.serve(message)
    cluster.run_for(seconds)
    return replies[0]
