"""What only the leader of group 0 knows of nodes."""

from argosy.ranges.placement.catalog.leader_state import CatalogLeaderState


def test_what_a_silent_node_said_of_its_disk_is_forgotten() -> None:
    memory = CatalogLeaderState(1, 1, {})
    memory.step(0.0)
    memory.record_heartbeat(2, 0.0, "its disk is full")
    for half in range(1, 7):
        memory.step(half / 2)
        assert memory.write_stall_reasons, "it may be late"
    memory.step(3.5)
    assert not memory.write_stall_reasons


def test_silence_goes_on_under_the_next_leader_but_not_while_nobody_listens() -> None:
    memory = CatalogLeaderState(2, 1, {2: 7.0, 3: 7.0})
    memory.record_heartbeat(3, 99.9, "")
    memory.step(100.0)
    assert (memory.silent_seconds(2, 101.0), memory.silent_seconds(3, 101.0)) == (8.0, 1.0)
    memory.step(1000.0)
    assert memory.silent_seconds(2, 1000.0) == 0.0, "this node slept, and maybe that one, too"
