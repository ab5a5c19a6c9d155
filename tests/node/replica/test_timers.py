"""Deadlines of cores and alarms of groups: a node wakes for what is due, and for nothing else."""

from collections.abc import Hashable
from math import inf
from types import SimpleNamespace
from typing import Any

from argosy.node.replica.timers import DUE_PER_STEP_INITIAL, DUE_PER_STEP_MAX, STEP_SECONDS_MAX, ReplicaTimers


class Stage:
    """Groups that have nothing but a deadline, and note who rings."""

    def __init__(self, **deadlines: float) -> None:
        self.rung: list[tuple[int, Hashable]] = []
        self.groups: dict[int, Any] = {}
        self.timers = ReplicaTimers(self.groups.get)
        for name, deadline in deadlines.items():
            self.set(int(name[1:]), deadline)

    def set(self, number: int, deadline: float) -> None:
        if number not in self.groups:
            self.groups[number] = SimpleNamespace(
                group_id=number,
                scheduled_at=inf,
                raft=SimpleNamespace(deadline=inf),
                on_timeout=lambda token: self.ring(number, token),
            )
        self.groups[number].raft.deadline = deadline
        self.timers.reschedule(self.groups[number])

    def ring(self, number: int, token: Hashable) -> None:
        self.rung.append((number, token))
        self.timers.add_timeout(1.0, self.groups[number], "again")

    def due(self, now: float, busy: int = 0) -> list[int]:
        return [group.group_id for group in self.timers.pop_due(now, busy)]


def test_groups_are_due_in_the_order_of_their_deadlines_and_once() -> None:
    stage = Stage(g1=3.0, g2=1.0, g3=2.0)
    assert stage.timers.wake_at() == 1.0
    assert stage.due(2.5) == [2, 3]
    assert stage.due(2.5) == []
    assert stage.timers.wake_at() == 3.0


def test_a_deadline_that_has_moved_away_wakes_nobody() -> None:
    stage = Stage(g1=1.0)
    stage.set(1, 5.0)
    assert stage.timers.wake_at() == 5.0 and stage.due(4.0) == []
    stage.set(1, 3.0)
    assert stage.timers.wake_at() == 3.0 and stage.due(3.0) == [1]
    stage.set(1, 9.0)
    stage.set(1, inf)
    assert stage.timers.wake_at() == inf and stage.due(10.0) == []


def test_who_has_gone_or_been_made_anew_is_not_taken_for_the_other() -> None:
    stage = Stage(g1=1.0, g2=2.0)
    del stage.groups[1]
    assert stage.timers.wake_at() == 2.0
    del stage.groups[2]
    stage.set(2, 4.0)
    assert stage.due(3.0) == [] and stage.due(4.0) == [2]


def test_an_alarm_that_is_set_while_others_ring_waits_for_the_next_step() -> None:
    stage = Stage(g1=inf)
    stage.timers.add_timeout(1.0, stage.groups[1], "first")
    assert stage.timers.wake_at() == 1.0
    stage.timers.fire_timeouts(0.9)
    assert stage.rung == []
    stage.timers.fire_timeouts(1.0)
    assert stage.rung == [(1, "first")] and stage.timers.wake_at() == 1.0


def test_a_step_holds_no_more_groups_than_it_has_time_for() -> None:
    """Else a thousand elections that begin at once on a busy node would be the reason of the next thousand."""
    stage = Stage(**{f"g{number}": 1.0 for number in range(1, 2001)})
    now, fast, slow = 1.0, STEP_SECONDS_MAX / 2, STEP_SECONDS_MAX * 2
    held = []
    for seconds in (0.0, fast, fast, fast, slow, slow):
        now += seconds
        held.append(len(stage.due(now)))
        assert stage.timers.wake_at() <= now, "the others are due at once"
    assert held == [
        DUE_PER_STEP_INITIAL,
        2 * DUE_PER_STEP_INITIAL,
        DUE_PER_STEP_MAX,
        DUE_PER_STEP_MAX,
        DUE_PER_STEP_MAX // 2,
        DUE_PER_STEP_MAX // 4,
    ]
    assert len(stage.due(now + fast, busy=100)) == DUE_PER_STEP_MAX // 2 - 100, "what has begun goes first"
    assert len(stage.due(now + fast, busy=5000)) == DUE_PER_STEP_MAX // 8, "but not all the room is theirs"


def test_after_a_step_that_held_all_the_next_ones_begin_anew() -> None:
    stage = Stage(**{f"g{number}": 1.0 for number in range(1, DUE_PER_STEP_INITIAL + 2)})
    assert len(stage.due(1.0)) == DUE_PER_STEP_INITIAL and len(stage.due(9.0)) == 1
    for number in range(1, DUE_PER_STEP_INITIAL + 2):
        stage.set(number, 10.0)
    assert len(stage.due(99.0)) == DUE_PER_STEP_INITIAL, "how late it is says nothing about how long a step takes"


def test_group_0_never_waits_for_the_others() -> None:
    """Whoever looks for a leader may have to ask it."""
    stage = Stage(**{f"g{number}": 1.0 for number in range(1, 1001)})
    stage.due(1.0)
    stage.set(0, 1.05)
    assert 0 not in stage.due(1.01)
    assert stage.due(1.05)[0] == 0, "though hundreds were due before it"
    stage.set(0, 2.0)
    assert 0 not in stage.due(1.06)


def test_no_deadline_and_no_alarm_is_before_the_soonest() -> None:
    stage = Stage(g1=3.0)
    assert stage.timers.earliest == 3.0
    stage.timers.add_timeout(2.0, stage.groups[1], "first")
    assert stage.timers.earliest == 2.0
    stage.timers.fire_timeouts(2.0)
    assert stage.timers.earliest == 1.0, "what is set while others ring counts, too"
