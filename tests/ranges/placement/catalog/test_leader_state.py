"""Tests of the node liveness state that only the placement driver's leader keeps."""

from argosy.ranges.placement.catalog.leader_state import CatalogLeaderState


def test_write_stall_reason_of_a_suspect_node_is_forgotten() -> None:
    leader_state = CatalogLeaderState(1, 1, {})
    leader_state.step(0.0)
    leader_state.record_heartbeat(2, 0.0, "its disk is full")
    for half_seconds in range(1, 7):
        leader_state.step(half_seconds / 2)
        assert leader_state.write_stall_reasons, "the next heartbeat may only be late"
    leader_state.step(3.5)
    assert not leader_state.write_stall_reasons


def test_silence_carries_over_to_new_leader_but_resets_after_pause() -> None:
    leader_state = CatalogLeaderState(2, 1, {2: 7.0, 3: 7.0})
    leader_state.record_heartbeat(3, 99.9, "")
    leader_state.step(100.0)
    assert (leader_state.silent_seconds(2, 101.0), leader_state.silent_seconds(3, 101.0)) == (8.0, 1.0)
    leader_state.step(1000.0)
    assert leader_state.silent_seconds(2, 1000.0) == 0.0, "this node was paused, and the other one may have been too"
