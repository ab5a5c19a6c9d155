"""The catalog's record of pending and completed merges.

`BeginMerge` allocates a merge id, and `EndMerge` retires it permanently. A group takes part in one merge at a time, on
either side, so the merge ids in each range's log increase. The outcome of a merge is decided in the left range's log
(`ranges/state/merge.py`), and only recorded here.
"""

from collections.abc import Iterable
from dataclasses import replace

from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.metadata.format import CatalogStorage, NextIds, PendingMerge
from argosy.ranges.placement.metadata.range_index import RangeIndex
from argosy.ranges.placement.protocol.merge import BeginMerge, BeginMergeResponse, EndMerge


class MergeTracker:
    """The merges known to the catalog.

    `pending` mirrors the stored rows, and no group appears in two of its merges. `merged` holds the groups that were
    merged away or given up.
    """

    def __init__(self, storage: CatalogStorage) -> None:
        self._storage = storage
        self.pending: dict[int, PendingMerge] = {each.merge_id: each for each in storage.merges()}
        self.merged: set[int] = set(storage.merged_groups())

    def begin(
        self, message: BeginMerge, range_index: RangeIndex, ids: NextIds
    ) -> tuple[NextIds, BeginMergeResponse | Refused]:
        """Register a merge if the ranges are adjacent and not already merging. Returns the next ids and the reply."""
        right = range_index.get(message.right)
        left = None if right is None else range_index.left_neighbor(right)
        if left is None or left.descriptor.group_id != message.left:
            return ids, Refused(f"range {message.left} is not the left neighbor of range {message.right}")
        for each in self.pending.values():
            if {each.left, each.right} & {message.left, message.right}:
                return ids, Refused(
                    f"range {each.right} is being merged into range {each.left}; try again when that has finished"
                )
        merge = PendingMerge(ids.merge_id, message.left, message.right)
        ids = replace(ids, merge_id=ids.merge_id + 1)
        self._storage.put_next_ids(ids)
        self._storage.put_merge(merge)
        self.pending[merge.merge_id] = merge
        return ids, BeginMergeResponse(merge.merge_id)

    def end(self, message: EndMerge) -> PendingMerge | None:
        """End a pending merge. Returns the merge if this message ended it as committed, and otherwise None."""
        merge = self.pending.pop(message.merge_id, None)
        if merge is not None:
            self._storage.delete_merge(merge)
        if merge is None or not message.committed:
            return None
        self._storage.put_merged(merge)
        self.merged.add(merge.right)
        return merge

    def retire(self, group_id: int) -> None:
        """Record permanently that a group is gone."""
        self._storage.put_merged(PendingMerge(0, 0, group_id))
        self.merged.add(group_id)

    def reset(self, merged: Iterable[int], pending: Iterable[PendingMerge]) -> None:
        """Replace the pending merges and add to the merged groups, after recovery from loss of quorum."""
        for each in self.pending.values():
            self._storage.delete_merge(each)
        self.pending = {}
        for group_id in merged:
            self.retire(group_id)
        for each in pending:
            self._storage.put_merge(each)
            self.pending[each.merge_id] = each
