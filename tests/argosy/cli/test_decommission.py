"""Tests of `argosy drain` and `argosy decommission`: the plan, the confirmation, the request and the wait."""

import json

import click
import pytest
from click.testing import CliRunner

from argosy.cli import decommission, main
from argosy.cli.decommission import EXIT_NOT_CONFIRMED, DecommissionOptions, format_plan, is_done
from argosy.cli.support.admin_client import AdminSession
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.placement.protocol.decommission import (
    AdminNodeOperation,
    DrainProgressResponse,
    GetNodePlan,
    NodePlanResponse,
)
from argosy.txn.protocol.errors import Unavailable

POSSIBLE = NodePlanResponse(
    3, "decommission", "up", False, 100, 12, 4, 3 << 20, 0, ((1, 5, 1 << 20), (4, 7, 2 << 20)), 1, 1, 0, (), ""
)
BLOCKED = ((0, "no place"), (7, "no place"), (9, "no majority"))
IMPOSSIBLE = NodePlanResponse(
    3, "decommission", "up", False, 100, 12, 4, 0, 0, (), 1, 0, 5, BLOCKED, "node 3 cannot: no place"
)
DRAIN = NodePlanResponse(3, "drain", "up", False, 100, 12, 4, 0, 1, ((1, 4, 0),), 1, 0, 0, (), "")


class FakeCluster:
    """A cluster that returns a fixed plan, accepts every operation, and completes it immediately."""

    def __init__(self, monkeypatch, plan):
        self.requests = []

        def request(session, message):
            self.requests.append(message)
            return plan if isinstance(message, GetNodePlan) else Done()

        monkeypatch.setattr(AdminSession, "request", request)
        monkeypatch.setattr(decommission, "_wait_with_progress", lambda session, options: self.requests.append("wait"))

    def run(self, *arguments):
        return CliRunner().invoke(main, arguments)


def test_plan_option_only_prints_the_plan(monkeypatch):
    cluster = FakeCluster(monkeypatch, POSSIBLE)
    result = cluster.run("decommission", "3", "--plan")
    assert result.exit_code == 0
    assert cluster.requests == [GetNodePlan(3, "decommission")]
    assert result.output.splitlines() == [
        "plan to decommission node 3 (up):",
        "  12 replicas to move, 3.0 MiB to copy",
        "  4 leaders to transfer to other nodes",
        "  to node 1: about 5 replicas, 1.0 MiB",
        "  to node 4: about 7 replicas, 2.0 MiB",
        "  node failures tolerated: 1 now, 1 afterwards",
        "  removal is permanent; until the last replica moves, `argosy recommission 3` cancels it",
    ]


def test_yes_is_required_without_a_terminal(monkeypatch):
    cluster = FakeCluster(monkeypatch, POSSIBLE)
    result = cluster.run("decommission", "3")
    assert result.exit_code == EXIT_NOT_CONFIRMED == 3
    assert cluster.requests == [GetNodePlan(3, "decommission")]
    assert result.output.endswith("not confirmed, so nothing was changed; pass --yes to skip the confirmation\n")
    assert json.loads(cluster.run("decommission", "3", "--json").stdout)["replicas"] == 12


def test_yes_starts_the_operation_and_waits_unless_no_wait(monkeypatch):
    cluster = FakeCluster(monkeypatch, POSSIBLE)
    result = cluster.run("decommission", "3", "--yes")
    assert result.exit_code == 0
    assert cluster.requests == [GetNodePlan(3, "decommission"), AdminNodeOperation(3, "decommission"), "wait"]
    assert "node 3 has been removed" in result.output.splitlines()[-1]
    cluster.requests.clear()
    result = cluster.run("decommission", "3", "--yes", "--no-wait", "--json")
    assert cluster.requests == [GetNodePlan(3, "decommission"), AdminNodeOperation(3, "decommission")]
    assert "node 3 is leaving" in json.loads(result.stdout)["done"]


def test_impossible_plan_is_explained_and_not_started(monkeypatch):
    cluster = FakeCluster(monkeypatch, IMPOSSIBLE)
    result = cluster.run("decommission", "3", "--yes")
    assert result.exit_code == 1
    assert cluster.requests == [GetNodePlan(3, "decommission")]
    assert result.output.splitlines() == [
        "plan to decommission node 3 (up):",
        "  the node holds 4 leaders and 12 replicas",
        "  groups 0, 7: no place",
        "  group 9: no majority",
        "  and 2 more",
        "Error: node 3 cannot: no place",
    ]
    assert cluster.run("decommission", "3", "--plan").exit_code == 1
    assert json.loads(cluster.run("decommission", "3", "--plan", "--json").stdout)["possible"] is False


def test_drain_plan_shows_fault_tolerance_while_stopped(monkeypatch):
    cluster = FakeCluster(monkeypatch, DRAIN)
    result = cluster.run("drain", "3", "--yes")
    assert result.output.splitlines() == [
        "plan to drain node 3 (up):",
        "  4 leaders to transfer to other nodes",
        "  12 replicas will stay on the node",
        "  these figures are incomplete: no report yet from 1 range; try again shortly",
        "  to node 1: about 4 leaders",
        "  node failures tolerated: 1 now, 0 while the node is stopped",
        "node 3 has no leaders left and can be stopped",
    ]


def test_plan_reports_a_dead_node():
    dead = NodePlanResponse(3, "decommission", "up", True, 400_000, 1, 0, 5, 0, (), 0, 1, 0, (), "")
    assert format_plan(dead)[0] == "plan to decommission node 3 (dead, last heartbeat 6 min ago):"
    assert any("rebuilt from those on other nodes" in line for line in format_plan(dead))


def test_decommission_in_progress_needs_no_confirmation(monkeypatch):
    cluster = FakeCluster(
        monkeypatch, NodePlanResponse(3, "decommission", "leaving", False, 0, 2, 0, 5, 0, (), 1, 1, 0, (), "")
    )
    assert cluster.run("decommission", "3").exit_code == 0
    assert cluster.requests[-1] == "wait"


def test_ctrl_c_reports_that_the_operation_continues(monkeypatch):
    cluster = FakeCluster(monkeypatch, POSSIBLE)

    def interrupt(session, options):
        raise KeyboardInterrupt

    monkeypatch.setattr(decommission, "_wait_with_progress", interrupt)
    result = cluster.run("decommission", "3", "--yes")
    assert result.exit_code == 130
    assert "the operation continues in the cluster; run `argosy recommission 3` to cancel it" in result.output


@pytest.mark.parametrize("operation", ["undrain", "recommission"])
def test_undrain_and_recommission_return_the_node_to_service(monkeypatch, operation):
    cluster = FakeCluster(monkeypatch, None)
    assert cluster.run(operation, "3").output == "node 3 is up\n"
    assert cluster.requests == [AdminNodeOperation(3, operation)]


# -- Waiting for completion ------------------------------------------------------------------------------------------


def options_for(operation):
    return DecommissionOptions(3, operation, plan_only=False, assume_yes=True, wait=True)


class FakeConnection:
    """A connection to a placement driver that returns the given replies in order. None stands for a timeout."""

    def __init__(self, *replies):
        self.replies = list(replies)
        self.core = self.router = self

    def call_pd(self, message, timeout):
        return self.replies.pop(0)
        yield

    def no_response_error(self):
        return Unavailable("no response")


def progress_lines(operation, *replies):
    lines = []
    connection = FakeConnection(*replies)
    for _ in decommission._poll_until_done(connection, options_for(operation), lambda count, text: lines.append(text)):
        pass
    return lines


def test_decommission_completes_when_the_node_is_removed():
    replies = (
        DrainProgressResponse("leaving", 2, 2048, 1, 0),
        None,
        DrainProgressResponse("leaving", 0, 0, 0, 0),
        DrainProgressResponse("removed", 0, 0, 0, 0),
    )
    assert progress_lines("decommission", *replies) == ["2 replicas left, 2.0 KiB", *["0 replicas left, 0 B"] * 2]


def test_drain_completes_when_all_leaders_are_known_elsewhere():
    replies = (
        DrainProgressResponse("draining", 2, 9, 1, 0),
        DrainProgressResponse("draining", 2, 9, 0, 2),
        DrainProgressResponse("draining", 2, 9, 0, 0),
    )
    assert len(progress_lines("drain", *replies)) == 3


def test_state_change_or_refusal_ends_the_wait():
    with pytest.raises(click.ClickException, match="changed the state of node 3 to up"):
        progress_lines(
            "decommission", DrainProgressResponse("leaving", 2, 9, 1, 0), DrainProgressResponse("up", 2, 9, 1, 0)
        )
    with pytest.raises(click.ClickException, match="gone"):
        progress_lines("drain", Refused("gone"))
    assert is_done(options_for("decommission"), DrainProgressResponse("removed", 0, 0, 0, 0), lambda count, text: None)


def test_too_many_timeouts_end_the_wait():
    with pytest.raises(Unavailable):
        progress_lines("drain", *[None] * (decommission.TIMEOUTS_MAX + 1))
