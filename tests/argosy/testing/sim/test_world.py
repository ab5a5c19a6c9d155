"""Tests of simulated time, connections and processes, using processes that only record their events."""

from itertools import count

import pytest

from argosy.node.protocol.events import FrameKind
from argosy.testing.sim.network import CONNECTION_TIMEOUT_SECONDS, DROPPED
from argosy.testing.sim.world import ROUNDING_SECONDS, STEP_SECONDS, SimWorld
from tests.argosy.testing.sim.world_support import RecordingPort, ScriptedProcess, connected_pair, send


def test_dial_delivers_a_hello_to_both_sides() -> None:
    _, first, second = connected_pair()
    assert [event.hello.node for event in first.recorder.events] == [2]
    assert [event.hello.node for event in second.recorder.events] == [1]
    assert first.conn_id() != second.conn_id()


def test_dial_to_a_missing_or_wrong_node_fails() -> None:
    world, first, second = connected_pair()
    second.stop()
    world.run(1)
    first.emit(dials=[(2, "n2"), (3, "n3")])
    world.run(1)
    second.start(RecordingPort())
    first.emit(dials=[(5, "n2")])
    world.run(1)
    assert sorted(event.node for event in first.recorder.events[2:]) == [2, 3, 5]


def test_frames_arrive_in_order() -> None:
    world, first, second = connected_pair()
    send(first, *range(300))
    world.run(2)
    assert second.frames() == list(range(300))


def test_only_raft_and_support_frames_are_dropped() -> None:
    world, first, second = connected_pair()
    world.network.fault_probabilities[DROPPED] = 1.0
    send(first, "raft", kind=FrameKind.RAFT)
    world.run(1)
    send(first, "request")
    world.run(1)
    assert second.frames() == ["request"]


def test_briefly_blocked_path_delivers_late_and_in_order() -> None:
    world, first, second = connected_pair()
    world.network.block([("n1", "n2")])
    send(first, 1, 2)
    world.run(CONNECTION_TIMEOUT_SECONDS[0] * 0.9)
    send(second, "back")
    world.run(0.05)
    assert (second.frames(), first.frames()) == ([], ["back"])
    world.network.heal()
    send(first, 3)
    world.run(0.2)
    assert second.frames() == [1, 2, 3]
    world.run(20)
    assert (first.disconnect_count(), second.disconnect_count()) == (0, 0)


def test_long_blocked_connection_closes_on_both_sides() -> None:
    world, first, second = connected_pair()
    world.network.block([("n1", "n2")])
    send(first, 1)
    world.run(CONNECTION_TIMEOUT_SECONDS[1] + 0.1)
    world.network.heal()
    world.run(1)
    assert (second.frames(), first.disconnect_count(), second.disconnect_count()) == ([], 1, 1)


@pytest.mark.parametrize("silent", [False, True])
def test_crash_closes_connections_after_sent_frames_arrive(silent: bool) -> None:
    world, first, second = connected_pair()
    send(second, "last frame")
    world.run(STEP_SECONDS / 2)
    second.stop(silent)
    world.run(0.5)
    assert (first.frames(), first.disconnect_count()) == (["last frame"], 0 if silent else 1)
    world.run(10)
    assert first.disconnect_count() == 1


def test_disconnect_is_reported_only_to_the_peer() -> None:
    world, first, second = connected_pair()
    first.emit(disconnects=[first.conn_id()])
    world.run(1)
    assert (first.disconnect_count(), second.disconnect_count()) == (0, 1)


def test_scheduled_callbacks_end_with_their_incarnation() -> None:
    world, first, _ = connected_pair()
    first.schedule(0.5, lambda: "old")
    first.stop()
    new_port = RecordingPort()
    first.start(new_port)
    first.schedule(1, lambda: "new")
    world.run(2)
    assert new_port.events == ["new"]


def test_process_wakes_by_its_own_clock() -> None:
    world, first, _ = connected_pair()
    wake_at = first.clock + 2
    first.recorder.wake_at = wake_at
    first.request_step()
    world.run(0.1)
    steps = len(first.recorder.steps)
    world.run(1.8)
    assert len(first.recorder.steps) == steps
    world.run(0.2)
    assert first.recorder.steps[steps:] == [pytest.approx(wake_at, abs=1e-5)]
    assert first.recorder.steps[-1] >= wake_at


def test_process_wakes_sooner_when_its_clock_speeds_up() -> None:
    world, first, _ = connected_pair()
    first.recorder.wake_at = first.clock + 2
    first.request_step()
    world.run(0.1)
    steps = len(first.recorder.steps)
    first.set_clock_rate(10.0)
    world.run(0.25)
    assert len(first.recorder.steps) == steps + 1


@pytest.mark.parametrize("rate", [0.5, 2.0])
@pytest.mark.parametrize("roundings", [0.75, 1.5])
def test_time_advances_when_a_wait_rounds_to_zero_on_one_clock(rate: float, roundings: float) -> None:
    world, first, _ = connected_pair()
    first.recorder.wake_at = wake_at = first.clock + 1
    first.request_step()
    world.run((1 - roundings * ROUNDING_SECONDS) / first.stepper.clock_rate)
    first.set_clock_rate(rate)
    iterations = count()
    assert not world.run(1, lambda: next(iterations) > 100), "simulated time is stuck"
    assert first.recorder.steps[-1] >= wake_at


def test_paused_process_receives_all_events_in_one_step() -> None:
    world, first, second = connected_pair()
    second.pause(1)
    steps = len(second.recorder.steps)
    for number in range(3):
        send(first, number)
        world.run(0.1)
    assert second.frames() == []
    world.run(1)
    assert (second.frames(), len(second.recorder.steps)) == ([0, 1, 2], steps + 1)


def test_payloads_survive_encoding() -> None:
    world, first, second = connected_pair()
    world.network.encode_payloads = True
    send(first, ((1, 2, 0, b"body"),))
    world.run(1)
    assert second.frames() == [((1, 2, 0, b"body"),)]


def test_callback_scheduled_during_startup_belongs_to_the_new_incarnation() -> None:
    world = SimWorld(1)
    process = ScriptedProcess(world, 1)
    for crashes in (False, True):
        process.stop()
        process.schedule(0.1, lambda: "done")
        process.start(process.recorder)
        if crashes:
            process.stop()
            process.start(process.recorder)
        world.run(1.0)
    assert process.recorder.events == ["done"], "the crash cancelled the second callback"
