"""Ranges that are to be led from several nodes, wherever their replicas are."""

from types import SimpleNamespace

import pytest

from argosy.bench.scenarios.bank import spread_leaders
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveLeader, MoveReplica


class Nodes:
    """A cluster that does at once what it is told."""

    def __init__(self, count: int, holders: list[set[int]]) -> None:
        self.count, self.holders, self.leading, self.orders = count, holders, [1] * len(holders), []

    def leaders(self):
        return self.leading

    def nodes(self):
        return [SimpleNamespace(node=node) for node in range(1, self.count + 1)]

    def ranges(self):
        for group, held in enumerate(self.holders):
            replicas = [SimpleNamespace(node=node) for node in held]
            descriptor = SimpleNamespace(group_id=group, end=USER_SPACE + b"k", replicas=replicas)
            yield SimpleNamespace(leader=self.leading[group], descriptor=descriptor)

    def request(self, message):
        self.orders.append(type(message))
        self.leading[message.group_id] = message.node if type(message) is MoveLeader else message.target

    def slot_of(self, node):
        return node


@pytest.mark.parametrize(
    ("count", "holders", "orders"),
    [(3, [{1, 2, 3}, {1, 2, 3}], [MoveLeader]), (2, [{1}, {1}], [MoveReplica]), (1, [{1}, {1}], [])],
)
def test_ranges_are_led_apart_also_where_each_has_one_replica(count, holders, orders):
    cluster = Nodes(count, holders)
    assert len(set(spread_leaders(cluster, min(count, 2)))) == min(count, 2)
    assert cluster.orders == orders
