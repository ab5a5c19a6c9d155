"""What group 0 takes in when a cluster begins again after a lost majority; class tag 84.

Owns `Recovered`, which nobody sends: a recovery puts it at the end of group 0's surviving log, before the descriptors
of the ranges that begin again (`PutDescriptors`). Read next: ranges/placement/recovery/plan.py.
"""

from collections.abc import Mapping
from dataclasses import replace

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.metadata.format import CatalogStorage, NextIds, NodeRecord, PendingMerge
from argosy.ranges.placement.metadata.merges import MergeTracker
from argosy.ranges.placement.protocol.requests import PdCommand


class UnsafeRecoverCluster(PdCommand, Message, frozen=True, tag=Tag.UNSAFE_RECOVER_CLUSTER):
    """Command: the cluster is `cluster` now; `lost` nodes are removed, for ever.

    `left` are (node, address) of all others: some may have joined after the log ended that survives.
    No tick below `ceiling` and no id below `ids` (node, group, merge) is handed out any more. The groups in `merged`
    are no more; `merges` (merge, left, right) may have begun and are still to be ended.
    """

    cluster: bytes
    lost: tuple[int, ...]
    survivors: tuple[tuple[int, str], ...]
    upper_bound: int
    next_ids: tuple[int, int, int]
    merged: tuple[int, ...]
    merges: tuple[tuple[int, int, int], ...]


def apply_recovery(message: UnsafeRecoverCluster, storage: CatalogStorage, merges: MergeTracker) -> NextIds:
    """Act on it, but for the nodes; the ids as they are then."""
    ids = NextIds(*message.next_ids)
    storage.put_cluster_id(message.cluster)
    storage.put_upper_bound(message.upper_bound)
    storage.put_next_ids(ids)
    merges.reset(message.merged, [PendingMerge(*each) for each in message.merges])
    return ids


def recovered_node_records(message: UnsafeRecoverCluster, nodes: Mapping[int, NodeRecord]) -> list[NodeRecord]:
    """The rows of nodes that are others then. Of a node that was not known its first report says the rest."""
    lost = [replace(nodes[node], state="removed") for node in message.lost if node in nodes]
    return lost + [NodeRecord(node, 0, "up", address, ()) for node, address in message.survivors if node not in nodes]
