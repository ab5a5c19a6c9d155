"""What reports do at group 0's leader, and which replicas are to be dropped."""

from argosy.node.protocol.messages import DropReplica
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.placement.protocol.admin import ListRanges
from argosy.ranges.placement.protocol.messages import GetRoutes, PutDescriptors, RangeReport
from tests.ranges.support.catalog_harness import FULL_RANGE, CatalogHarness, join_nodes, make_descriptor


def test_a_report_is_answered_when_the_catalog_has_taken_what_it_tells() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    moved = make_descriptor(1, b"\x01", b"\xff", 1, 1, 1, 2)
    before = len(world.entries)
    assert world.heartbeat(1, RangeReport(moved, 3, 1, 10, 0)).pd_term == 1
    assert world.entries[before:] == [PutDescriptors((moved,), (3,))]
    world.heartbeat(1, RangeReport(moved, 3, 1, 20, 0))
    assert len(world.entries) == before + 1, "a size alone costs no entry"
    assert world.call(ListRanges(b"", 1)).ranges[0].size == 20


def test_left_and_right_are_reported_together() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    left, right = make_descriptor(1, b"\x01", b"m", 2, 0, 1), make_descriptor(2, b"m", b"\xff", 2, 0, 1)
    world.heartbeat(1, RangeReport(left, 2, 1, 10, 0), split_siblings=(right,))
    assert world.call(GetRoutes(b"\x01", 9)).descriptors == (left, right)


def test_a_report_to_a_leader_of_another_generation_is_not_taken_in() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    world.catalog.on_step_down()
    world.become_leader(2)
    moved = make_descriptor(1, b"\x01", b"\xff", 1, 1, 1, 2)
    reply = world.heartbeat(1, RangeReport(moved, 3, 1, 10, 0), pd_term=1)
    assert reply.pd_term == 2
    assert world.call(GetRoutes(b"\x01", 1)).descriptors == (FULL_RANGE,)


def test_a_leader_of_an_older_term_is_not_believed() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.heartbeat(2, RangeReport(FULL_RANGE, 2, 5, 10, 0))
    world.heartbeat(1, RangeReport(FULL_RANGE, 2, 4, 10, 0))
    assert world.call(ListRanges(b"", 1)).ranges[0].leader == 2


def test_the_size_in_a_report_from_before_a_split_is_that_of_both_sides_and_does_not_count() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    left, right = make_descriptor(1, b"\x01", b"m", 2, 0, 1), make_descriptor(2, b"m", b"\xff", 2, 0, 1)
    world.heartbeat(1, RangeReport(left, 2, 1, 10, 3), split_siblings=(right,))
    world.heartbeat(1, RangeReport(FULL_RANGE, 2, 1, 20, 6))
    (found, _) = world.call(ListRanges(b"", 2)).ranges
    assert (found.leader, found.size, found.load) == (1, 10, 3)


# -- replicas that are no members any more ---------------------------------------------------------------------------


def test_a_removed_replica_is_to_be_dropped_until_it_is_gone() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 3)
    world.call(PutDescriptors((make_descriptor(1, b"\x01", b"\xff", 1, 1, 1, 2),), (3,)))
    assert world.heartbeat(2, replicas=((1, 2),)).drops == ()
    without = RangeDescriptor(1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(1, 1, True), ReplicaDescriptor(3, 3, True)))
    world.call(PutDescriptors((without,), (4,)))
    assert world.heartbeat(2).drops == (DropReplica(1, 2),)
    assert world.heartbeat(2).drops == (DropReplica(1, 2),)
    assert world.heartbeat(2, removed_groups=(1,)).drops == ()


def test_a_report_that_comes_behind_a_later_one_undoes_nothing() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.call(PutDescriptors((RangeDescriptor(1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(1, 1, True),)),), (3,)))
    assert world.heartbeat(2, replicas=((1, 2),), full_sync=True, sequence=5).drops == (DropReplica(1, 2),)
    assert world.heartbeat(2, full_sync=True, sequence=4).drops == (DropReplica(1, 2),)
    assert world.heartbeat(2, full_sync=True, incarnation=1, sequence=1).drops == (), "each life counts anew"


def test_a_split_leaves_no_former_learner_behind() -> None:
    """Both sides are told by who votes there, and the learner had the newest id."""
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.call(PutDescriptors((FULL_RANGE.replace(configuration_version=2),), (3,)))
    left, right = make_descriptor(1, b"\x01", b"m", 2, 2, 1), make_descriptor(2, b"m", b"\xff", 2, 2, 1)
    world.call(PutDescriptors((left, right), (2, 2)))
    assert world.heartbeat(2, replicas=((1, 2),)).drops == (DropReplica(1, 2),)


def test_a_replica_newer_than_the_catalog_is_not_dropped() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    assert world.heartbeat(2, replicas=((1, 2),)).drops == (), "the catalog's descriptor had not handed out id 2 yet"
    assert world.heartbeat(2, replicas=((5, 1),)).drops == (), "a right side that the catalog does not know yet"


def test_a_member_that_the_catalog_never_knew_is_dropped_once_it_is_known_to_be_none() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 3)
    assert world.heartbeat(2, replicas=((1, 2),)).drops == ()
    world.call(
        PutDescriptors(
            (
                RangeDescriptor(
                    1, b"\x01", b"\xff", 1, 3, (ReplicaDescriptor(1, 1, True), ReplicaDescriptor(3, 3, True))
                ),
            ),
            (4,),
        )
    )
    assert world.heartbeat(2).drops == (DropReplica(1, 2),), "it came and went between two reports"


def test_a_new_leader_finds_leftovers_in_full_reports() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.call(PutDescriptors((RangeDescriptor(1, b"\x01", b"\xff", 1, 2, (ReplicaDescriptor(1, 1, True),)),), (3,)))
    world.catalog.on_step_down()
    world.become_leader(2)
    assert world.heartbeat(2, replicas=((1, 2),), full_sync=True).drops == (DropReplica(1, 2),)
    assert world.heartbeat(2, full_sync=True).drops == (), "what a full report does not name is not there"


def test_group_zero_confirms_its_own_former_members() -> None:
    world = CatalogHarness()
    world.become_leader(1)
    join_nodes(world, 2)
    world.catalog.configuration = Configuration(2, 3, (Member(1, 1), Member(2, 2)))
    assert world.heartbeat(2, replicas=((0, 2),)).drops == ()
    world.catalog.configuration = Configuration(3, 3, (Member(1, 1),))
    assert world.heartbeat(2).drops == (DropReplica(0, 2),)
    assert world.heartbeat(1).pd_nodes == ((1, "host1:1"),)
