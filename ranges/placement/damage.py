"""Decides which replicas of a node must be quarantined when some of its stored keys are lost."""

from collections.abc import Collection, Mapping

from node.config import CONTROL_GROUP
from node.mark import decode_mark, read_tombstone
from node.spans import Span, SpanSet
from ranges.keys import head
from ranges.marks import Mark, unpack_mark
from ranges.placement.rows import CATALOG_FIRST, CATALOG_LAST


def stored_ranges(marks: Mapping[int, tuple[int, bytes]]) -> dict[int, Mark | None]:
    """Return the durable state of every replica that holds rows. It is None for the cluster catalog."""
    found: dict[int, Mark | None] = {}
    for group, (_, mark) in sorted(marks.items()):
        if not read_tombstone(mark):
            _, configuration, machine, _ = decode_mark(mark)
            if configuration.voters:
                found[group] = None if group == CONTROL_GROUP else unpack_mark(machine)
    return found


def affected_groups(
    marks: Mapping[int, tuple[int, bytes]], lost: SpanSet, diverged: Collection[int]
) -> dict[int, Span]:
    """Return the span of every replica that has lost a key or has diverged, and of those that depend on one.

    One replica depends on another in two cases. Their spans overlap, because the node stopped in the middle of a split
    or merge, and the rows of a quarantined replica are dropped. Or it may still apply the entry that merges the other
    into it, which assumes that the other's rows are there.
    """
    ranges = stored_ranges(marks)
    spans = {
        group: (CATALOG_FIRST, CATALOG_LAST) if mark is None else (head(mark.start), head(mark.end))
        for group, mark in ranges.items()
    }
    found: dict[int, Span] = {}
    dropped = SpanSet()
    fresh = [group for group, span in spans.items() if group in diverged or lost.within(*span)]
    while fresh:
        targets = set()
        for group in fresh:
            found[group] = spans[group]
            dropped.add(*spans[group])
            mark = ranges[group]
            target = ranges.get(mark.heir) if mark is not None and mark.frozen else None
            if mark is not None and target is not None and target.ended < mark.frozen:
                targets.add(mark.heir)
        fresh = [
            group for group, span in spans.items() if group not in found and (group in targets or dropped.within(*span))
        ]
    return found
