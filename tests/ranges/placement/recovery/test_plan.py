"""Tests of recovery plans: the choice of survivors, the log rewrites, and the cases without a safe plan."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.raft.membership import decode_configuration
from argosy.node.raft.messages import Configuration, EntryKind, Member
from argosy.node.storage.recovery import LogRewrite
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.metadata.unsafe_recovery import UnsafeRecoverCluster
from argosy.ranges.placement.protocol.messages import PutDescriptors
from argosy.ranges.placement.recovery.collect import RecoveryCatalogInfo, RecoveryNodeInfo, RecoveryReplicaInfo
from argosy.ranges.placement.recovery.plan import (
    TIMESTAMP_GAP,
    GroupDecision,
    RecoveryPlan,
    RecoveryPlanError,
    make_plan,
)
from argosy.ranges.state.state_machine import pack_entry_header
from argosy.ranges.state.unsafe_recovery import UnsafeRecoverRange
from tests.ranges.placement.recovery.plan_support import (
    NEW_CLUSTER,
    OLD_CLUSTER,
    catalog,
    node,
    replica_info,
    voters_on,
)

HEADER_BYTES = len(pack_entry_header(0))


def pd_node(*replicas: RecoveryReplicaInfo, known: RecoveryCatalogInfo | None = None) -> RecoveryNodeInfo:
    """Describe node 1 with a replica of the placement driver and the given replicas."""
    return node(1, replica_info(0), *replicas, known=known or catalog())


def plan(*nodes: RecoveryNodeInfo, lost: tuple[int, ...] = (2, 3)) -> RecoveryPlan:
    return make_plan(nodes, lost, NEW_CLUSTER)


def decision(result: RecoveryPlan, group_id: int) -> GroupDecision:
    return next(each for each in result.decisions if each.group_id == group_id)


def log_rewrite(result: RecoveryPlan, node_id: int, group_id: int) -> LogRewrite | None:
    change = next(each for each in result.changes if each.node == node_id)
    return next((each for each in change.rewrites if each.group_id == group_id), None)


def appended(rewrite: LogRewrite | None, header_bytes: int = 0) -> list[Any]:
    """Decode the entries that a rewrite appends: a configuration, then commands with headers of `header_bytes`."""
    assert rewrite is not None
    kinds = [kind for _, kind, _ in rewrite.entries]
    assert kinds == [EntryKind.CONFIGURATION] + [EntryKind.COMMAND] * (len(kinds) - 1)
    bodies = [body for _, _, body in rewrite.entries]
    return [decode_configuration(bodies[0]), *(decode(body[header_bytes:]) for body in bodies[1:])]


def test_sole_survivor_of_three_restarts_as_only_voter() -> None:
    result = plan(pd_node(replica_info(1, (30, 4), start=MIN_KEY)))
    assert (result.cluster, result.new_cluster_id, result.lost) == (OLD_CLUSTER, NEW_CLUSTER, (2, 3))
    assert decision(result, 1) == GroupDecision(1, "anew", MIN_KEY, MAX_KEY, 1, 10, 30, 4, (), False, False)
    assert result.changes[0].routes == ((1, "h1:1"),)
    change = log_rewrite(result, 1, 1)
    assert change is not None
    assert (change.last, change.term, change.base, change.first_index) == ((30, 4), 4, (0, 0), 31)
    term, vote, commit = change.hard_state
    assert term > 1_000_000 and (vote, commit) == (10, 28)
    assert {each[0] for each in change.entries} == {term}
    configuration, recover_range = appended(change, HEADER_BYTES)
    assert configuration.voters == (Member(10, 1),)
    assert configuration.version > 5 and configuration.next_replica_id > 100
    assert change.entries[1][2][:HEADER_BYTES] == pack_entry_header(
        1
    )  # the range version at the end of the log (rule M1)
    assert (
        type(recover_range) is UnsafeRecoverRange and recover_range.range_version > 1 and recover_range.end == MAX_KEY
    )


def test_recovery_commands_are_appended_to_the_pd_log() -> None:
    newer = RangeDescriptor(1, MIN_KEY, MAX_KEY, 900, 800, ())
    range_1 = replica_info(1, frozen_merge_id=50, max_ts=5_000 * TIMESTAMP_STEP + 3)
    result = plan(node(1, replica_info(0), range_1, known=catalog(newer), removed_groups=(40,)))
    configuration, recovered, put = appended(log_rewrite(result, 1, 0))
    assert configuration.voters == (Member(10, 1),)
    assert type(recovered) is UnsafeRecoverCluster and type(put) is PutDescriptors
    assert (recovered.cluster, recovered.lost, recovered.survivors) == (NEW_CLUSTER, (2, 3), ((1, "h1:1"),))
    assert recovered.upper_bound > 5_000 + TIMESTAMP_GAP
    assert recovered.next_ids[0] == 4 and recovered.next_ids[1] > 41 and recovered.next_ids[2] > 51
    assert recovered.merged == (40,) and recovered.merges == ()
    (descriptor,) = put.descriptors
    assert descriptor.replicas == (ReplicaDescriptor(1, 10, True),)
    assert descriptor.range_version > 900 and descriptor.configuration_version > 800
    assert put.next_replica_ids[0] > 300
    range_entries = appended(log_rewrite(result, 1, 1), HEADER_BYTES)
    assert range_entries[1].range_version == descriptor.range_version
    assert range_entries[0].version == descriptor.configuration_version
    assert range_entries[1].finished_merge_id == recovered.next_ids[2] - 1


def test_timestamp_upper_bound_is_above_that_of_every_catalog() -> None:
    result = plan(pd_node(replica_info(1, max_ts=0)))
    assert appended(log_rewrite(result, 1, 0))[1].upper_bound == 1_000 + TIMESTAMP_GAP


def test_range_with_quorum_is_left_unchanged() -> None:
    with_quorum = voters_on(1, 2, 4)
    nodes = (
        node(
            1,
            replica_info(0),
            replica_info(1, end=b"m"),
            replica_info(2, start=b"m", configuration=with_quorum),
            known=catalog(nodes=(1, 2, 3, 4)),
        ),
        node(4, replica_info(2, start=b"m", configuration=with_quorum, node=4)),
    )
    result = plan(*nodes)
    assert decision(result, 2).outcome == "kept" and decision(result, 1).outcome == "anew"
    assert log_rewrite(result, 1, 2) is None and log_rewrite(result, 4, 2) is None
    put = appended(log_rewrite(result, 1, 0))[2]
    assert [each.group_id for each in put.descriptors] == [1]
    assert (
        result.changes[1].new_cluster == NEW_CLUSTER
    )  # every node gets the new cluster id, which fences off the lost nodes


def test_pd_restarts_from_best_survivor_even_with_quorum() -> None:
    pd_configuration = voters_on(1, 4, 5)
    nodes = [
        node(each, replica_info(0, (20 + each, 3), pd_configuration, each), known=catalog(nodes=(1, 2, 3, 4, 5)))
        for each in (1, 4)
    ]
    nodes[0] = node(1, *nodes[0].replicas, replica_info(1), known=nodes[0].catalog)
    result = plan(*nodes, lost=(2, 3, 5))
    assert decision(result, 0).outcome == "anew" and decision(result, 0).has_quorum and decision(result, 0).node == 4
    assert result.changes[0].routes == ((4, "h4:1"),)
    assert len(appended(log_rewrite(result, 4, 0))) == 3 and len(appended(log_rewrite(result, 1, 0))) == 1


def test_best_log_is_chosen_by_term_then_index() -> None:
    five = voters_on(1, 2, 3, 4, 5)
    lasts = {1: (90, 3), 4: (50, 4), 5: (49, 4)}
    full_catalog = catalog(nodes=(1, 2, 3, 4, 5, 6, 7))
    seven = Configuration(5, 100, tuple(Member(10 * each, each) for each in range(1, 8)))
    nodes = [
        node(each, replica_info(0, last, seven, each), replica_info(1, last, seven, each), known=full_catalog)
        for each, last in lasts.items()
    ]
    result = plan(*nodes, lost=(2, 3, 6, 7))
    assert (decision(result, 1).node, decision(result, 1).index, decision(result, 1).term) == (4, 50, 4)
    assert decision(result, 1).others == ((1, 90, 3), (5, 49, 4))
    assert five.voters
    # The other survivors get a configuration that excludes them, directly after their committed entries.
    for node_id in (1, 5):
        other = log_rewrite(result, node_id, 1)
        (configuration,) = appended(other)
        assert other is not None
        assert configuration.voters == (Member(40, 4),)
        assert other.first_index == lasts[node_id][0] - 1 and other.hard_state[1:] == (0, other.first_index - 1)


@pytest.mark.parametrize(
    ("configuration", "outcome"),
    [
        (voters_on(1, 4, 2, outgoing=(1, 4, 3)), "kept"),
        (voters_on(1, 4, 2, outgoing=(1, 2, 3)), "anew"),
        (voters_on(1, 2, 3, outgoing=(1, 4, 2)), "anew"),
        (voters_on(1, 2), "anew"),
        (voters_on(1), "kept"),
    ],
)
def test_quorum_needs_both_halves_of_a_joint_configuration(configuration: Configuration, outcome: str) -> None:
    nodes = (
        node(1, replica_info(0), replica_info(1, configuration=configuration), known=catalog(nodes=(1, 2, 3, 4))),
        node(4, replica_info(1, (10, 3), configuration, 4)),
    )
    assert decision(plan(*nodes), 1).outcome == outcome


def test_split_known_to_one_survivor_truncates_the_older_range() -> None:
    other = voters_on(4, 5, 6)
    nodes = (
        pd_node(replica_info(1, range_version=1), known=catalog(nodes=(1, 2, 3, 4, 5, 6))),
        node(4, replica_info(2, (9, 2), other, 4, start=b"m", range_version=2)),
    )
    result = plan(*nodes, lost=(2, 3, 5, 6))
    assert appended(log_rewrite(result, 1, 1), HEADER_BYTES)[1].end == b"m"
    spans = {each.group_id: (each.start, each.end) for each in appended(log_rewrite(result, 1, 0))[2].descriptors}
    assert spans == {1: (MIN_KEY, b"m"), 2: (b"m", MAX_KEY)}


def test_merged_range_is_dropped_and_its_replicas_stop_voting() -> None:
    left = replica_info(1, range_version=5)
    right = replica_info(2, start=b"m", range_version=4, frozen_merge_id=3, merge_target=1)
    result = plan(pd_node(left, right))
    assert decision(result, 2).outcome == "dropped"
    dropped = log_rewrite(result, 1, 2)
    (configuration,) = appended(dropped)
    assert dropped is not None and dropped.first_index == 19
    assert configuration.voters[0].node in result.lost and configuration.voters[0].replica_id != 10
    _, recovered, put = appended(log_rewrite(result, 1, 0))
    assert recovered.merged == (2,) and [each.group_id for each in put.descriptors] == [1]


def test_frozen_range_with_quorum_becomes_a_pending_merge() -> None:
    with_quorum = voters_on(1, 2, 4)
    right = {"start": b"m", "configuration": with_quorum, "frozen_merge_id": 3, "merge_target": 1}
    nodes = (
        pd_node(replica_info(1, end=b"m"), replica_info(2, **right), known=catalog(nodes=(1, 2, 3, 4))),  # type: ignore[arg-type]
        node(4, replica_info(2, node=4, **right)),  # type: ignore[arg-type]
    )
    assert appended(log_rewrite(plan(*nodes), 1, 0))[1].merges == ((3, 1, 2),)


def test_right_side_of_unapplied_split_gets_a_log() -> None:
    right_side = replica_info(
        2,
        (1, 1),
        start=b"m",
        range_version=2,
        parent_group_id=1,
        is_certain=False,
        log_reset=True,
        log_base=(1, 1),
        committed=1,
        stored_last=(0, 0),
        stored_term=0,
    )
    result = plan(pd_node(replica_info(1, end=b"m", range_version=2), right_side))
    change = log_rewrite(result, 1, 2)
    assert change is not None
    assert (change.last, change.base, change.first_index, change.hard_state[2]) == ((0, 0), (1, 1), 2, 1)


def test_uncommitted_right_side_counts_only_on_the_chosen_survivor() -> None:
    five = Configuration(5, 100, tuple(Member(10 * each, each) for each in (1, 2, 3, 4, 5)))
    right_side = replica_info(
        2,
        (1, 1),
        five,
        4,
        start=b"m",
        range_version=2,
        parent_group_id=1,
        is_certain=False,
        log_reset=True,
        log_base=(1, 1),
    )
    nodes = (
        pd_node(replica_info(1, (30, 4), five), known=catalog(nodes=(1, 2, 3, 4, 5))),
        node(4, replica_info(1, (20, 3), five, 4, end=b"m", range_version=2), right_side),
    )
    result = plan(*nodes, lost=(2, 3, 5))
    assert [each.group_id for each in result.decisions] == [0, 1]
    assert log_rewrite(result, 4, 2) is None and appended(log_rewrite(result, 1, 1), HEADER_BYTES)[1].end == MAX_KEY


def test_survivor_older_than_the_catalog_is_marked_outdated() -> None:
    newer = RangeDescriptor(8, b"c", b"d", 6, 2, (ReplicaDescriptor(2, 1, True),))
    assert decision(plan(pd_node(replica_info(1), known=catalog(newer))), 1).outdated
    assert not decision(plan(pd_node(replica_info(1, range_version=7), known=catalog(newer))), 1).outdated


# -- refused plans ---------------------------------------------------------------------------------------------------


def plan_error(*nodes: RecoveryNodeInfo, lost: tuple[int, ...] = (2, 3)) -> str:
    with pytest.raises(RecoveryPlanError) as caught:
        plan(*nodes, lost=lost)
    return str(caught.value)


def test_uncovered_span_is_refused_and_names_its_last_holders() -> None:
    lost_range = RangeDescriptor(
        7, b"\x10m", MAX_KEY, 3, 2, (ReplicaDescriptor(2, 1, True), ReplicaDescriptor(3, 2, True))
    )
    text = plan_error(pd_node(replica_info(1, end=b"\x10m"), known=catalog(lost_range)))
    assert (
        "no surviving node holds the keys [m, 0xff:)" in text
        and "on nodes 2 3" in text
        and "add the data directory" in text
    )


def test_two_owners_at_the_same_range_version_are_refused() -> None:
    assert "same range version" in plan_error(
        pd_node(replica_info(1, range_version=2), replica_info(2, start=b"m", range_version=2))
    )


def test_older_range_that_would_lose_its_start_is_refused() -> None:
    assert "no safe plan" in plan_error(
        pd_node(replica_info(1, end=b"m", range_version=2), replica_info(2, start=b"c", range_version=1))
    )


def test_range_with_quorum_is_never_truncated() -> None:
    single_voter = voters_on(1)
    older = replica_info(1, configuration=single_voter)
    assert "no safe plan" in plan_error(pd_node(older, replica_info(2, start=b"m", range_version=2)))


def test_nodes_neither_lost_nor_collected_are_refused() -> None:
    assert "nodes 4 are not accounted for" in plan_error(pd_node(replica_info(1), known=catalog(nodes=(1, 2, 3, 4))))
    plan(pd_node(replica_info(1), known=catalog(nodes=(1, 2, 3, 4), removed=(4,))))


def test_plan_needs_a_surviving_pd_replica() -> None:
    assert "replica of the placement driver" in plan_error(node(1, replica_info(1)))


def test_invalid_arguments_are_refused() -> None:
    single_voter = voters_on(1)
    assert "start the nodes" in plan_error(
        node(
            1, replica_info(0, configuration=single_voter), replica_info(1, configuration=single_voter), known=catalog()
        )
    )
    assert "check the ids in --lost" in plan_error(pd_node(replica_info(1)), lost=(2, 3, 33))
    assert "no lost nodes were given" in plan_error(pd_node(replica_info(1)), lost=())
    assert "--data" in plan_error()
    assert "different clusters" in plan_error(pd_node(replica_info(1)), node(4, cluster=b"x" * 16))
    assert "given more than once" in plan_error(pd_node(replica_info(1)), pd_node(replica_info(1)))
    assert "are listed in --lost" in plan_error(pd_node(replica_info(1)), node(2))


def test_plan_and_node_info_survive_encoding() -> None:
    result = plan(pd_node(replica_info(1), replica_info(2, start=b"m", range_version=2)))
    assert decode(encode(result)) == result
    survivor = pd_node(replica_info(1))
    assert decode(encode(survivor)) == survivor
