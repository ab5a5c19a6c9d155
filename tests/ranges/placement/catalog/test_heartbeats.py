"""Tests of how the placement driver's leader handles node heartbeats and orders stale replicas to be dropped."""

from argosy.node.protocol.messages import DropReplica
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.placement.protocol.admin import ListRanges
from argosy.ranges.placement.protocol.messages import GetRoutes, PutDescriptors, RangeReport
from tests.ranges.support.catalog_harness import FULL_RANGE, CatalogHarness, join_nodes, make_descriptor


def test_heartbeat_is_answered_after_its_descriptors_are_applied() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    moved = make_descriptor(1, b"\x01", b"\xff", 1, 1, 1, 2)
    before = len(harness.entries)
    assert harness.heartbeat(1, RangeReport(moved, 3, 1, 10, 0)).pd_term == 1
    assert harness.entries[before:] == [PutDescriptors((moved,), (3,))]
    harness.heartbeat(1, RangeReport(moved, 3, 1, 20, 0))
    assert len(harness.entries) == before + 1, "a size change alone needs no log entry"
    assert harness.call(ListRanges(b"", 1)).ranges[0].size == 20


def test_both_sides_of_a_split_are_reported_together() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    left, right = make_descriptor(1, b"\x01", b"m", 2, 0, 1), make_descriptor(2, b"m", b"\xff", 2, 0, 1)
    harness.heartbeat(1, RangeReport(left, 2, 1, 10, 0), split_siblings=(right,))
    assert harness.call(GetRoutes(b"\x01", 9)).descriptors == (left, right)


def test_heartbeat_for_another_pd_term_is_ignored() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    harness.catalog.on_step_down()
    harness.become_leader(2)
    moved = make_descriptor(1, b"\x01", b"\xff", 1, 1, 1, 2)
    reply = harness.heartbeat(1, RangeReport(moved, 3, 1, 10, 0), pd_term=1)
    assert reply.pd_term == 2
    assert harness.call(GetRoutes(b"\x01", 1)).descriptors == (FULL_RANGE,)


def test_report_from_range_leader_of_older_term_is_ignored() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.heartbeat(2, RangeReport(FULL_RANGE, 2, 5, 10, 0))
    harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 4, 10, 0))
    assert harness.call(ListRanges(b"", 1)).ranges[0].leader == 2


def test_stats_reported_before_a_split_are_ignored() -> None:
    """The size in such a report covers both sides."""
    harness = CatalogHarness()
    harness.become_leader(1)
    left, right = make_descriptor(1, b"\x01", b"m", 2, 0, 1), make_descriptor(2, b"m", b"\xff", 2, 0, 1)
    harness.heartbeat(1, RangeReport(left, 2, 1, 10, 3), split_siblings=(right,))
    harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 1, 20, 6))
    (first_range, _) = harness.call(ListRanges(b"", 2)).ranges
    assert (first_range.leader, first_range.size, first_range.load) == (1, 10, 3)


# -- replicas that were removed from their group ---------------------------------------------------------------------


def test_drop_is_repeated_until_the_replica_is_gone() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 3)
    harness.call(PutDescriptors((make_descriptor(1, b"\x01", b"\xff", 1, 1, 1, 2),), (3,)))
    assert harness.heartbeat(2, replicas=((1, 2),)).drops == ()
    without_node_2 = RangeDescriptor(
        1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(1, 1, True), ReplicaDescriptor(3, 3, True))
    )
    harness.call(PutDescriptors((without_node_2,), (4,)))
    assert harness.heartbeat(2).drops == (DropReplica(1, 2),)
    assert harness.heartbeat(2).drops == (DropReplica(1, 2),)
    assert harness.heartbeat(2, removed_groups=(1,)).drops == ()


def test_reordered_heartbeat_does_not_undo_a_later_one() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.call(PutDescriptors((RangeDescriptor(1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(1, 1, True),)),), (3,)))
    assert harness.heartbeat(2, replicas=((1, 2),), full_sync=True, sequence=5).drops == (DropReplica(1, 2),)
    assert harness.heartbeat(2, full_sync=True, sequence=4).drops == (DropReplica(1, 2),)
    assert harness.heartbeat(2, full_sync=True, incarnation=1, sequence=1).drops == (), (
        "sequence numbers restart in each incarnation"
    )


def test_former_learner_is_dropped_after_a_split() -> None:
    """The split reports a next replica id derived from the voters, but the removed learner had the highest id."""
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.call(PutDescriptors((FULL_RANGE.replace(configuration_version=2),), (3,)))
    left, right = make_descriptor(1, b"\x01", b"m", 2, 2, 1), make_descriptor(2, b"m", b"\xff", 2, 2, 1)
    harness.call(PutDescriptors((left, right), (2, 2)))
    assert harness.heartbeat(2, replicas=((1, 2),)).drops == (DropReplica(1, 2),)


def test_a_replica_newer_than_the_catalog_is_not_dropped() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    assert harness.heartbeat(2, replicas=((1, 2),)).drops == (), (
        "the catalog's descriptor has not allocated replica id 2 yet"
    )
    assert harness.heartbeat(2, replicas=((5, 1),)).drops == (), (
        "the right side of a split that the catalog does not know yet"
    )


def test_replica_never_in_the_catalog_is_dropped_once_superseded() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 3)
    assert harness.heartbeat(2, replicas=((1, 2),)).drops == ()
    harness.call(
        PutDescriptors(
            (
                RangeDescriptor(
                    1, b"\x01", b"\xff", 1, 3, (ReplicaDescriptor(1, 1, True), ReplicaDescriptor(3, 3, True))
                ),
            ),
            (4,),
        )
    )
    assert harness.heartbeat(2).drops == (DropReplica(1, 2),), "the replica was added and removed between two reports"


def test_new_leader_finds_stale_replicas_in_full_reports() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.call(PutDescriptors((RangeDescriptor(1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(1, 1, True),)),), (3,)))
    harness.catalog.on_step_down()
    harness.become_leader(2)
    assert harness.heartbeat(2, replicas=((1, 2),), full_sync=True).drops == (DropReplica(1, 2),)
    assert harness.heartbeat(2, full_sync=True).drops == (), (
        "a replica that is missing from a full report does not exist"
    )


def test_former_pd_member_is_dropped() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.catalog.configuration = Configuration(2, 3, (Member(1, 1), Member(2, 2)))
    assert harness.heartbeat(2, replicas=((0, 2),)).drops == ()
    harness.catalog.configuration = Configuration(3, 3, (Member(1, 1),))
    assert harness.heartbeat(2).drops == (DropReplica(0, 2),)
    assert harness.heartbeat(1).pd_nodes == ((1, "host1:1"),)
