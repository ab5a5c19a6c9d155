"""Tests of how the bank benchmark spreads range leaders over the nodes."""

from types import SimpleNamespace

import pytest

from argosy.bench.scenarios.bank import spread_leaders
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveLeader, MoveReplica


class FakeCluster:
    """A cluster that executes every request immediately."""

    def __init__(self, count: int, holders: list[set[int]]) -> None:
        self.count, self.holders, self.leader_nodes, self.requests = count, holders, [1] * len(holders), []

    def leaders(self):
        return self.leader_nodes

    def nodes(self):
        return [SimpleNamespace(node=node) for node in range(1, self.count + 1)]

    def ranges(self):
        for group, nodes in enumerate(self.holders):
            replicas = [SimpleNamespace(node=node) for node in nodes]
            descriptor = SimpleNamespace(group_id=group, end=USER_SPACE + b"k", replicas=replicas)
            yield SimpleNamespace(leader=self.leader_nodes[group], descriptor=descriptor)

    def request(self, message):
        self.requests.append(type(message))
        self.leader_nodes[message.group_id] = message.node if type(message) is MoveLeader else message.target

    def slot_of(self, node):
        return node


@pytest.mark.parametrize(
    ("count", "holders", "requests"),
    [(3, [{1, 2, 3}, {1, 2, 3}], [MoveLeader]), (2, [{1}, {1}], [MoveReplica]), (1, [{1}, {1}], [])],
)
def test_leaders_are_spread_even_with_one_replica_per_range(count, holders, requests):
    cluster = FakeCluster(count, holders)
    assert len(set(spread_leaders(cluster, min(count, 2)))) == min(count, 2)
    assert cluster.requests == requests
