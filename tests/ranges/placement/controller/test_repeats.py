"""Tests of admin requests that a router sends again because the reply is late."""

from typing import Any

import pytest

from argosy.node.protocol.messages import Done
from argosy.ranges.placement.protocol.admin import MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS, PLAN_OPERATORS_PER_STEP, REPEAT_WAIT_SECONDS
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from tests.ranges.placement.controller.controller_support import Cluster


def test_repeat_of_a_slow_move_gets_its_result() -> None:
    cluster = Cluster(4, 1, 2, 3)
    cluster.groups[1].slow = {4}
    first = cluster.serve(MoveReplica(1, 3, 4))
    cluster.run_for(1)
    repeat = cluster.serve(MoveReplica(1, 3, 4))
    assert "is being changed" in cluster.serve(MoveReplica(1, 2, 4))[0].reason
    cluster.groups[1].slow = set()
    cluster.run_for(1)
    assert first == repeat == [Done()]
    assert cluster.sent_requests() == ["members n1 n2 n3 n4?", "members n1 n2 n4"]


def test_repeat_of_a_very_slow_move_is_told_that_it_has_begun() -> None:
    cluster = Cluster(4, 1, 2, 3)
    cluster.groups[1].slow = {4}
    first, repeat = (cluster.serve(MoveReplica(1, 3, 4)) for _ in range(2))
    cluster.run_for(REPEAT_WAIT_SECONDS + 1)
    assert first == [] and repeat[0].retryable and "has begun" in repeat[0].reason


@pytest.mark.parametrize("message", [MoveLeader(1, 2), MoveReplica(1, 3, 4)])
def test_repeat_succeeds_before_a_heartbeat_reports_the_change(message: Any) -> None:
    cluster = Cluster(4, 1, 2, 3)
    first = cluster.serve(message)
    cluster.run(1)
    assert first == cluster.serve(message) == [Done()]


@pytest.mark.parametrize(
    ("there", "back"), [(MoveLeader(1, 2), MoveLeader(1, 1)), (MoveReplica(1, 3, 4), MoveReplica(1, 4, 3))]
)
def test_move_back_does_not_succeed_on_an_outdated_heartbeat(there: Any, back: Any) -> None:
    cluster = Cluster(4, 1, 2, 3)
    first = cluster.serve(there)
    cluster.run(1)
    assert first == [Done()]
    assert cluster.serve(back)[0].retryable


def test_request_is_executed_again_after_it_was_undone() -> None:
    cluster = Cluster(3, 1, 2, 3)
    for node in (1, 2, 1, 2):
        replies = cluster.serve(MoveLeader(1, node))
        cluster.run_for(COOLDOWN_SECONDS + 1)
        assert (replies, cluster.groups[1].leader) == ([Done()], node)


def test_repeat_of_a_decommission_gets_its_result() -> None:
    cluster = Cluster(4, 1, 2, 3)
    for group in range(100, 100 + PLAN_OPERATORS_PER_STEP):  # enough groups to make planning pause
        cluster.catalog.cluster_view.set_members(group, (1, 2, 3))
    first, repeat = (cluster.serve(AdminNodeOperation(3, "decommission")) for _ in range(2))
    cluster.run(1)
    assert first == repeat == [Done()]
