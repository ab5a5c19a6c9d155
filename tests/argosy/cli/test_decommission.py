"""Drain and decommission at the command line: what is shown, asked, ordered and waited for."""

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
STUCK = ((0, "no place"), (7, "no place"), (9, "no majority"))
IMPOSSIBLE = NodePlanResponse(
    3, "decommission", "up", False, 100, 12, 4, 0, 0, (), 1, 0, 5, STUCK, "node 3 cannot: no place"
)
DRAIN = NodePlanResponse(3, "drain", "up", False, 100, 12, 4, 0, 1, ((1, 4, 0),), 1, 0, 0, (), "")


class Told:
    """A cluster that answers orders as it is told, and ends what is waited for at once."""

    def __init__(self, monkeypatch, plan):
        self.asked = []

        def ask(session, message):
            self.asked.append(message)
            return plan if isinstance(message, GetNodePlan) else Done()

        monkeypatch.setattr(AdminSession, "request", ask)
        monkeypatch.setattr(decommission, "_wait_with_progress", lambda session, wish: self.asked.append("wait"))

    def run(self, *arguments):
        return CliRunner().invoke(main, arguments)


def test_a_plan_is_only_shown(monkeypatch):
    told = Told(monkeypatch, POSSIBLE)
    result = told.run("decommission", "3", "--plan")
    assert result.exit_code == 0
    assert told.asked == [GetNodePlan(3, "decommission")]
    assert result.output.splitlines() == [
        "decommission node 3, which is up:",
        "  12 replicas to move, 3.0 MiB to copy",
        "  4 ranges led from there will be led from other nodes",
        "  to node 1: about 5 replicas, 1.0 MiB",
        "  to node 4: about 7 replicas, 2.0 MiB",
        "  more nodes that may die before some range stops: 1, afterwards 1",
        "  until the last replica has gone, `argosy recommission 3` takes it back; then it is for ever",
    ]


def test_without_a_terminal_nothing_is_done_before_a_yes(monkeypatch):
    told = Told(monkeypatch, POSSIBLE)
    result = told.run("decommission", "3")
    assert result.exit_code == EXIT_NOT_CONFIRMED == 3
    assert told.asked == [GetNodePlan(3, "decommission")]
    assert result.output.endswith("nothing was done: --yes goes on without asking\n")
    assert json.loads(told.run("decommission", "3", "--json").stdout)["replicas"] == 12


def test_a_yes_orders_and_waits(monkeypatch):
    told = Told(monkeypatch, POSSIBLE)
    result = told.run("decommission", "3", "--yes")
    assert result.exit_code == 0
    assert told.asked == [GetNodePlan(3, "decommission"), AdminNodeOperation(3, "decommission"), "wait"]
    assert "node 3 is removed" in result.output.splitlines()[-1]
    told.asked.clear()
    result = told.run("decommission", "3", "--yes", "--no-wait", "--json")
    assert told.asked == [GetNodePlan(3, "decommission"), AdminNodeOperation(3, "decommission")]
    assert "node 3 is leaving" in json.loads(result.stdout)["done"]


def test_what_is_impossible_is_told_and_not_ordered(monkeypatch):
    told = Told(monkeypatch, IMPOSSIBLE)
    result = told.run("decommission", "3", "--yes")
    assert result.exit_code == 1
    assert told.asked == [GetNodePlan(3, "decommission")]
    assert result.output.splitlines() == [
        "decommission node 3, which is up:",
        "  4 leaders and 12 replicas there",
        "  groups 0, 7: no place",
        "  group 9: no majority",
        "  and 2 more",
        "Error: node 3 cannot: no place",
    ]
    assert told.run("decommission", "3", "--plan").exit_code == 1
    assert json.loads(told.run("decommission", "3", "--plan", "--json").stdout)["possible"] is False


def test_a_drain_tells_what_may_die_while_the_node_is_stopped(monkeypatch):
    told = Told(monkeypatch, DRAIN)
    result = told.run("drain", "3", "--yes")
    assert result.output.splitlines() == [
        "drain node 3, which is up:",
        "  4 ranges led from there will be led from other nodes",
        "  12 replicas there will stay",
        "  1 range not counted fully, as nothing is known yet: ask again soon",
        "  to node 1: about 4 ranges led",
        "  more nodes that may die before some range stops: 1, while it is stopped 0",
        "node 3 leads nothing: it may be stopped",
    ]


def test_a_dead_node_is_called_dead():
    dead = NodePlanResponse(3, "decommission", "up", True, 400_000, 1, 0, 5, 0, (), 0, 1, 0, (), "")
    assert format_plan(dead)[0] == "decommission node 3, which is dead, and was last heard 6 min ago:"
    assert any("made anew from the others'" in line for line in format_plan(dead))


def test_who_leaves_already_is_watched_without_a_question(monkeypatch):
    told = Told(monkeypatch, NodePlanResponse(3, "decommission", "leaving", False, 0, 2, 0, 5, 0, (), 1, 1, 0, (), ""))
    assert told.run("decommission", "3").exit_code == 0
    assert told.asked[-1] == "wait"


def test_an_interrupt_says_that_it_goes_on(monkeypatch):
    told = Told(monkeypatch, POSSIBLE)

    def interrupt(session, wish):
        raise KeyboardInterrupt

    monkeypatch.setattr(decommission, "_wait_with_progress", interrupt)
    result = told.run("decommission", "3", "--yes")
    assert result.exit_code == 130
    assert "it goes on in the cluster: `argosy recommission 3` takes it back" in result.output


@pytest.mark.parametrize("order", ["undrain", "recommission"])
def test_a_node_is_taken_back(monkeypatch, order):
    told = Told(monkeypatch, None)
    assert told.run(order, "3").output == "node 3 is up\n"
    assert told.asked == [AdminNodeOperation(3, order)]


# -- waiting ---------------------------------------------------------------------------------------------------------


def wish(order):
    return DecommissionOptions(3, order, plan_only=False, assume_yes=True, wait=True)


class Answers:
    """A connection to a group 0 that gives these answers, one after the other; None is silence."""

    def __init__(self, *answers):
        self.answers = list(answers)
        self.core = self.router = self

    def call_pd(self, message, timeout):
        return self.answers.pop(0)
        yield

    def no_response_error(self):
        return Unavailable("nobody")


def followed(order, *answers):
    told = []
    for _ in decommission._poll_until_done(Answers(*answers), wish(order), lambda count, text: told.append(text)):
        pass
    return told


def test_a_decommission_is_over_when_the_node_is_removed():
    answers = (
        DrainProgressResponse("leaving", 2, 2048, 1, 0),
        None,
        DrainProgressResponse("leaving", 0, 0, 0, 0),
        DrainProgressResponse("removed", 0, 0, 0, 0),
    )
    assert followed("decommission", *answers) == ["2 replicas left, 2.0 KiB", *["0 replicas left, 0 B"] * 2]


def test_a_drain_is_over_when_all_is_known_to_be_led_elsewhere():
    answers = (
        DrainProgressResponse("draining", 2, 9, 1, 0),
        DrainProgressResponse("draining", 2, 9, 0, 2),
        DrainProgressResponse("draining", 2, 9, 0, 0),
    )
    assert len(followed("drain", *answers)) == 3


def test_another_order_ends_the_wait():
    with pytest.raises(click.ClickException, match="it is up"):
        followed("decommission", DrainProgressResponse("leaving", 2, 9, 1, 0), DrainProgressResponse("up", 2, 9, 1, 0))
    with pytest.raises(click.ClickException, match="gone"):
        followed("drain", Refused("gone"))
    assert is_done(wish("decommission"), DrainProgressResponse("removed", 0, 0, 0, 0), lambda count, text: None)


def test_a_long_silence_ends_the_wait():
    with pytest.raises(Unavailable):
        followed("drain", *[None] * (decommission.TIMEOUTS_MAX + 1))
