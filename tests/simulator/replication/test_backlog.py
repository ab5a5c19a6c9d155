"""Tests that a backlog of operators proceeds as fast as the nodes finish them, unless a node is busy."""

from itertools import pairwise

import pytest

import argosy.testing
from argosy.ranges.placement.controller import controller
from argosy.ranges.placement.protocol.config import BACKLOG_OPERATORS, SCHEDULE_INTERVAL_SECONDS
from argosy.ranges.placement.scheduler.load.view import LoadView
from argosy.ranges.placement.scheduler.policy import schedule


@pytest.mark.sampled(every=2)
@pytest.mark.usefixtures("calm_network")
@pytest.mark.parametrize("busy_percent", [0, 90])
def test_only_a_large_round_on_idle_nodes_is_followed_early(monkeypatch, busy_percent):
    rounds = []

    def recorded(view):
        operators = schedule(view)
        rounds.append((c.now, len(operators)))
        return operators

    monkeypatch.setattr(LoadView, "busy", lambda view, node: busy_percent)
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as c:
        for number in reversed(range(4 * BACKLOG_OPERATORS)):
            c.split(f"{number:03}")
        c.crash(3)
        c.run_for(20)
        monkeypatch.setattr(controller, "schedule", recorded)
        c.restart(3)
        c.run_for(20)
        monkeypatch.undo()
    large = [at for at, count in rounds if count >= BACKLOG_OPERATORS]
    early = [at for (at, _), (following, _) in pairwise(rounds) if following - at < 0.99 * SCHEDULE_INTERVAL_SECONDS]
    assert large
    assert early == ([] if busy_percent else large)
