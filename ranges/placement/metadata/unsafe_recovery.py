"""The catalog command that restarts a cluster after loss of quorum.

The command is never sent. Offline recovery (`ranges/placement/recovery/plan.py`) appends it to the placement driver's
surviving log, followed by `PutDescriptors` for the recovered ranges.
"""

from collections.abc import Mapping
from dataclasses import replace

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.metadata.format import CatalogStorage, NextIds, NodeRecord, PendingMerge
from argosy.ranges.placement.metadata.merges import MergeTracker
from argosy.ranges.placement.protocol.requests import PdCommand


class UnsafeRecoverCluster(PdCommand, Message, frozen=True, tag=Tag.UNSAFE_RECOVER_CLUSTER):
    """A command that gives the cluster the new id `cluster` and permanently removes the `lost` nodes.

    `survivors` lists (node, address) of all other nodes, since some may have joined after the surviving log ends.
    Timestamps are allocated from `upper_bound` on, and ids from `next_ids` (node, group, merge) on. The groups in
    `merged` are gone. `merges` lists (merge id, left, right) of the merges that still have to be resolved.
    """

    cluster: bytes
    lost: tuple[int, ...]
    survivors: tuple[tuple[int, str], ...]
    upper_bound: int
    next_ids: tuple[int, int, int]
    merged: tuple[int, ...]
    merges: tuple[tuple[int, int, int], ...]


def apply_recovery(message: UnsafeRecoverCluster, storage: CatalogStorage, merges: MergeTracker) -> NextIds:
    """Apply the command, except for its node records, and return the new id counters."""
    ids = NextIds(*message.next_ids)
    storage.put_cluster_id(message.cluster)
    storage.put_upper_bound(message.upper_bound)
    storage.put_next_ids(ids)
    merges.reset(message.merged, [PendingMerge(*each) for each in message.merges])
    return ids


def recovered_node_records(message: UnsafeRecoverCluster, nodes: Mapping[int, NodeRecord]) -> list[NodeRecord]:
    """Return the node records that the recovery changes. An unknown survivor's first heartbeat completes its record."""
    lost = [replace(nodes[node], state="removed") for node in message.lost if node in nodes]
    return lost + [NodeRecord(node, 0, "up", address, ()) for node, address in message.survivors if node not in nodes]
