"""Selection of the replicas that a node must quarantine when some of its stored keys are lost."""

from collections.abc import Collection, Mapping

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.spans import Span, SpanSet
from argosy.node.protocol.replica_state import decode_replica_state, decode_tombstone
from argosy.ranges.base.keys import encode_key
from argosy.ranges.placement.metadata.format import CATALOG_END, CATALOG_START
from argosy.ranges.state.state_machine import RangeState, unpack_range_state


def stored_ranges(replica_states: Mapping[int, tuple[int, bytes]]) -> dict[int, RangeState | None]:
    """Return the durable state of every replica that holds rows. It is None for the cluster catalog."""
    states: dict[int, RangeState | None] = {}
    for group_id, (_, state) in sorted(replica_states.items()):
        if not decode_tombstone(state):
            _, configuration, machine, _ = decode_replica_state(state)
            if configuration.voters:
                states[group_id] = None if group_id == PD_GROUP_ID else unpack_range_state(machine)
    return states


def affected_groups(
    replica_states: Mapping[int, tuple[int, bytes]], lost: SpanSet, diverged: Collection[int]
) -> dict[int, Span]:
    """Return the span of every replica that has lost a key or has diverged, and of those that depend on one.

    One replica depends on another in two cases. Their spans overlap, because the node stopped in the middle of a split
    or merge, and the rows of a quarantined replica are dropped. Or it may still apply the entry that merges the other
    into it, which assumes that the other's rows are there.
    """
    ranges = stored_ranges(replica_states)
    spans = {
        group_id: (CATALOG_START, CATALOG_END) if state is None else (encode_key(state.start), encode_key(state.end))
        for group_id, state in ranges.items()
    }
    affected: dict[int, Span] = {}
    dropped = SpanSet()
    newly_affected = [group_id for group_id, span in spans.items() if group_id in diverged or lost.intersection(*span)]
    while newly_affected:
        targets = set()
        for group_id in newly_affected:
            affected[group_id] = spans[group_id]
            dropped.add(*spans[group_id])
            state = ranges[group_id]
            target = ranges.get(state.merge_target) if state is not None and state.frozen_merge_id else None
            if state is not None and target is not None and target.finished_merge_id < state.frozen_merge_id:
                targets.add(state.merge_target)
        newly_affected = [
            group_id
            for group_id, span in spans.items()
            if group_id not in affected and (group_id in targets or dropped.intersection(*span))
        ]
    return affected
