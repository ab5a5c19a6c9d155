"""The helpers that test_plan.py shares with other tests."""

from typing import Any

from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.recovery.collect import RecoveryCatalogInfo, RecoveryNodeInfo, RecoveryReplicaInfo

OLD_CLUSTER, NEW_CLUSTER = b"o" * 16, b"n" * 16


def voters_on(*nodes: int, version: int = 5, outgoing: tuple[int, ...] = ()) -> Configuration:
    """Return a configuration with voters on `nodes`. Each replica id is ten times the node id."""
    halves = [tuple(Member(10 * node, node) for node in half) for half in (nodes, outgoing)]
    return Configuration(version, 100, *halves)


def replica_info(
    group_id: int, last: tuple[int, int] = (20, 3), configuration: Configuration | None = None, node: int = 1,
    start: bytes = MIN_KEY, end: bytes = MAX_KEY, range_version: int = 1, **overrides: Any,
) -> RecoveryReplicaInfo:  # fmt: skip
    """Describe a surviving replica whose log ends at `last`, given as (index, term)."""
    fields = {
        "parent_group_id": 0, "is_certain": True, "log_reset": False, "log_base": (5, 1), "stored_last": last,
        "stored_term": last[1], "committed": last[0] - 2, "applied": last[0] - 4, "frozen_merge_id": 0,
        "merge_target": 0, "max_ts": 7 * TIMESTAMP_STEP,
    } | overrides  # fmt: skip
    members = encode_configuration(configuration or voters_on(1, 2, 3))
    if group_id == 0:
        start, end, range_version = b"", b"", 0
    return RecoveryReplicaInfo(
        group_id,
        10 * node,
        last=last,
        configuration=members,
        start=start,
        end=end,
        range_version=range_version,
        **fields,
    )


def catalog(
    *descriptors: RangeDescriptor, nodes: tuple[int, ...] = (1, 2, 3), removed: tuple[int, ...] = ()
) -> RecoveryCatalogInfo:
    rows = tuple((node, "removed" if node in removed else "up", f"h{node}:1") for node in nodes)
    return RecoveryCatalogInfo(rows, (max(nodes) + 1, 9, 4), 1_000, descriptors, (300,) * len(descriptors), (77,))


def node(
    node_id: int, *replicas: RecoveryReplicaInfo, known: RecoveryCatalogInfo | None = None, **overrides: Any
) -> RecoveryNodeInfo:
    """Describe a surviving node. `known` is the content of its catalog replica."""
    fields = {"cluster": OLD_CLUSTER, "incarnation": 4, "removed_groups": ()} | overrides
    return RecoveryNodeInfo(node=node_id, address=f"h{node_id}:1", replicas=replicas, catalog=known, **fields)
