"""Raft deadlines and wait timeouts: a node wakes only for what is due."""

from collections.abc import Hashable
from math import inf
from types import SimpleNamespace
from typing import Any

from argosy.node.replica.timers import DUE_PER_STEP_INITIAL, DUE_PER_STEP_MAX, STEP_SECONDS_MAX, ReplicaTimers


class TimerHarness:
    """Timers with fake replicas that have only a deadline and record their timeouts."""

    def __init__(self, **deadlines: float) -> None:
        self.fired: list[tuple[int, Hashable]] = []
        self.replicas: dict[int, Any] = {}
        self.timers = ReplicaTimers(self.replicas.get)
        for name, deadline in deadlines.items():
            self.set(int(name[1:]), deadline)

    def set(self, group_id: int, deadline: float) -> None:
        if group_id not in self.replicas:
            self.replicas[group_id] = SimpleNamespace(
                group_id=group_id,
                scheduled_at=inf,
                raft=SimpleNamespace(deadline=inf),
                on_timeout=lambda token: self.record_timeout(group_id, token),
            )
        self.replicas[group_id].raft.deadline = deadline
        self.timers.reschedule(self.replicas[group_id])

    def record_timeout(self, group_id: int, token: Hashable) -> None:
        self.fired.append((group_id, token))
        self.timers.add_timeout(1.0, self.replicas[group_id], "again")

    def due(self, now: float, busy: int = 0) -> list[int]:
        return [replica.group_id for replica in self.timers.pop_due(now, busy)]


def test_replicas_are_due_once_in_deadline_order() -> None:
    harness = TimerHarness(g1=3.0, g2=1.0, g3=2.0)
    assert harness.timers.wake_at() == 1.0
    assert harness.due(2.5) == [2, 3]
    assert harness.due(2.5) == []
    assert harness.timers.wake_at() == 3.0


def test_superseded_deadline_does_not_fire() -> None:
    harness = TimerHarness(g1=1.0)
    harness.set(1, 5.0)
    assert harness.timers.wake_at() == 5.0 and harness.due(4.0) == []
    harness.set(1, 3.0)
    assert harness.timers.wake_at() == 3.0 and harness.due(3.0) == [1]
    harness.set(1, 9.0)
    harness.set(1, inf)
    assert harness.timers.wake_at() == inf and harness.due(10.0) == []


def test_deadline_of_removed_or_replaced_replica_is_ignored() -> None:
    harness = TimerHarness(g1=1.0, g2=2.0)
    del harness.replicas[1]
    assert harness.timers.wake_at() == 2.0
    del harness.replicas[2]
    harness.set(2, 4.0)
    assert harness.due(3.0) == [] and harness.due(4.0) == [2]


def test_timeout_added_while_firing_waits_for_next_step() -> None:
    harness = TimerHarness(g1=inf)
    harness.timers.add_timeout(1.0, harness.replicas[1], "first")
    assert harness.timers.wake_at() == 1.0
    harness.timers.fire_timeouts(0.9)
    assert harness.fired == []
    harness.timers.fire_timeouts(1.0)
    assert harness.fired == [(1, "first")] and harness.timers.wake_at() == 1.0


def test_due_replicas_per_step_adapt_to_step_duration() -> None:
    """Otherwise a thousand simultaneous elections on a busy node would cause the next thousand."""
    harness = TimerHarness(**{f"g{group_id}": 1.0 for group_id in range(1, 2001)})
    now, fast, slow = 1.0, STEP_SECONDS_MAX / 2, STEP_SECONDS_MAX * 2
    counts = []
    for seconds in (0.0, fast, fast, fast, slow, slow):
        now += seconds
        counts.append(len(harness.due(now)))
        assert harness.timers.wake_at() <= now, "the remaining replicas are due immediately"
    assert counts == [
        DUE_PER_STEP_INITIAL,
        2 * DUE_PER_STEP_INITIAL,
        DUE_PER_STEP_MAX,
        DUE_PER_STEP_MAX,
        DUE_PER_STEP_MAX // 2,
        DUE_PER_STEP_MAX // 4,
    ]
    assert len(harness.due(now + fast, busy=100)) == DUE_PER_STEP_MAX // 2 - 100, (
        "replicas that are already scheduled take priority"
    )
    assert len(harness.due(now + fast, busy=5000)) == DUE_PER_STEP_MAX // 8, "due replicas always get a minimum share"


def test_limit_resets_after_backlog_is_drained() -> None:
    harness = TimerHarness(**{f"g{group_id}": 1.0 for group_id in range(1, DUE_PER_STEP_INITIAL + 2)})
    assert len(harness.due(1.0)) == DUE_PER_STEP_INITIAL and len(harness.due(9.0)) == 1
    for group_id in range(1, DUE_PER_STEP_INITIAL + 2):
        harness.set(group_id, 10.0)
    assert len(harness.due(99.0)) == DUE_PER_STEP_INITIAL, "idle time must not count as step duration"


def test_pd_group_bypasses_the_backlog() -> None:
    """Any client that looks for a leader may need the placement driver."""
    harness = TimerHarness(**{f"g{group_id}": 1.0 for group_id in range(1, 1001)})
    harness.due(1.0)
    harness.set(0, 1.05)
    assert 0 not in harness.due(1.01)
    assert harness.due(1.05)[0] == 0, "the placement driver precedes hundreds of earlier deadlines"
    harness.set(0, 2.0)
    assert 0 not in harness.due(1.06)


def test_earliest_bounds_all_deadlines_and_timeouts() -> None:
    harness = TimerHarness(g1=3.0)
    assert harness.timers.earliest == 3.0
    harness.timers.add_timeout(2.0, harness.replicas[1], "first")
    assert harness.timers.earliest == 2.0
    harness.timers.fire_timeouts(2.0)
    assert harness.timers.earliest == 1.0, "a timeout added while firing counts too"
