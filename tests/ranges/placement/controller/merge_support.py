"""The helpers that test_merge.py shares with other tests."""

from typing import Any

from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import GetRoutes
from tests.ranges.placement.controller.controller_support import WHOLE_KEYSPACE, Cluster
from tests.ranges.support.catalog_harness import FakeGroup

BOUNDARY = b"\x10m"


class Pair(Cluster):
    """A cluster with ranges 1 and 2, adjacent at `BOUNDARY`, with voters on the given nodes."""

    def __init__(self, left: tuple[int, ...] = (1, 2, 3), right: tuple[int, ...] = (1, 2, 3), nodes: int = 3) -> None:
        super().__init__(nodes, *left, scheduling=False)
        self.controller._context = LeaderContext(self.catalog, 1, self)
        self.sides = (
            WHOLE_KEYSPACE.replace(end=BOUNDARY, range_version=2),
            WHOLE_KEYSPACE.replace(group_id=2, start=BOUNDARY, range_version=2),
        )
        for group, side, voters in zip((1, 2), self.sides, (left, right), strict=True):
            members = tuple(Member(node, node) for node in voters)
            self.groups[group] = FakeGroup(side, Configuration(2, 10, members), voters[0])
        self.report_all()

    def merge(self) -> list[Any]:
        return self.serve(AdminMerge(BOUNDARY))

    def spans(self) -> list[tuple[int, bytes, bytes]]:
        return [(each.group_id, each.start, each.end) for each in self.call(GetRoutes(b"\x01", 9)).descriptors]

    def received(self, group: int) -> list[str]:
        return [each for each in self.sent_requests(group) if not each.startswith(("members", "leader"))]
