"""Merges as group 0 keeps them: what is said of them, and those that have begun and not ended; class tags 80 to 83.

Owns the life of a merge's id: `BeginMerge` hands it out, once; `EndMerge` takes it out of `under_way`, for ever. A
group is in one merge at a time, on either side, so that its ids rise in every log that they come to.
Does not own whether a merge came about: the left side's log says that (ranges/state/merge.py). Read next:
ranges/placement/controller/merge.py.
"""

from collections.abc import Iterable
from dataclasses import replace

from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.metadata.format import CatalogStorage, NextIds, PendingMerge
from argosy.ranges.placement.metadata.range_index import RangeIndex
from argosy.ranges.placement.protocol.merge import BeginMerge, BeginMergeResponse, EndMerge


class MergeTracker:
    """The merges of a catalog.

    1. `under_way` is what the rows hold; no group is in two of them.
    2. `merged` are the groups that are no more.
    """

    def __init__(self, storage: CatalogStorage) -> None:
        self._storage = storage
        self.pending: dict[int, PendingMerge] = {each.merge_id: each for each in storage.merges()}
        self.merged: set[int] = set(storage.merged_groups())

    def begin(
        self, message: BeginMerge, range_index: RangeIndex, ids: NextIds
    ) -> tuple[NextIds, BeginMergeResponse | Refused]:
        """The ids as they are then, and the answer."""
        right = range_index.get(message.right)
        left = None if right is None else range_index.left_neighbor(right)
        if left is None or left.descriptor.group_id != message.left:
            return ids, Refused(f"group {message.left} is not the left neighbour of group {message.right}")
        for each in self.pending.values():
            if {each.left, each.right} & {message.left, message.right}:
                return ids, Refused(f"group {each.right} is joining group {each.left}: try again when that is over")
        merge = PendingMerge(ids.merge_id, message.left, message.right)
        ids = replace(ids, merge_id=ids.merge_id + 1)
        self._storage.put_next_ids(ids)
        self._storage.put_merge(merge)
        self.pending[merge.merge_id] = merge
        return ids, BeginMergeResponse(merge.merge_id)

    def end(self, message: EndMerge) -> PendingMerge | None:
        """The merge that is over by this very message, if it is one that was done."""
        merge = self.pending.pop(message.merge_id, None)
        if merge is not None:
            self._storage.delete_merge(merge)
        if merge is None or not message.committed:
            return None
        self._storage.put_merged(merge)
        self.merged.add(merge.right)
        return merge

    def reset(self, merged: Iterable[int], pending: Iterable[PendingMerge]) -> None:
        """After a recovery: these groups are no more, and no other merges than these have begun and not ended."""
        for each in self.pending.values():
            self._storage.delete_merge(each)
        self.pending = {}
        for group_id in merged:
            self._storage.put_merged(PendingMerge(0, 0, group_id))
            self.merged.add(group_id)
        for each in pending:
            self._storage.put_merge(each)
            self.pending[each.merge_id] = each
