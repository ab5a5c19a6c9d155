"""Spans that are to cover all keys once: which of several owners of a key is the newest. Pure.

Owns the rule of newer spans as a recovery applies it. Read next: ranges/placement/recovery/plan.py.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from sortedcontainers import SortedDict

from argosy.ranges.base.keys import MAX_KEY, MIN_KEY


@dataclass(frozen=True, slots=True)
class SpanOwner:
    """A range as its log has it; one that is `fixed` cannot be made shorter."""

    group_id: int
    start: bytes
    end: bytes
    range_version: int
    fixed: bool


def resolve_overlaps(owners: Sequence[SpanOwner]) -> dict[int, bytes | None]:
    """Group -> where its range ends then; None if newer ones own all of it.

    Newer ones (by span version) are laid first; what is older ends where the next newer one begins. Raises ValueError
    if two own a key at the same span version, or what is left of an older one is not its beginning.
    """
    ends: dict[int, bytes | None] = {}
    assigned: SortedDict[bytes, SpanOwner] = SortedDict()
    for owner in sorted(owners, key=lambda each: (-each.range_version, each.start, each.group_id)):
        overlapping = _overlapping(assigned, owner)
        conflicts = [each for each in overlapping if each.range_version == owner.range_version]
        if conflicts:
            raise ValueError(
                f"groups {conflicts[0].group_id} and {owner.group_id} own the same keys at the same span version"
            )
        gaps = _gaps(owner.start, owner.end, [(each.start, each.end) for each in overlapping])
        if not gaps:
            ends[owner.group_id] = None
            continue
        if len(gaps) > 1 or gaps[0][0] != owner.start or (owner.fixed and overlapping):
            newer = ", ".join(str(each.group_id) for each in overlapping)
            raise ValueError(
                f"of group {owner.group_id} the newer groups {newer} own a part in the midst, or its beginning"
            )
        ends[owner.group_id] = gaps[0][1]
        assigned[owner.start] = SpanOwner(owner.group_id, owner.start, gaps[0][1], owner.range_version, owner.fixed)
    return ends


def _overlapping(assigned: "SortedDict[bytes, SpanOwner]", owner: SpanOwner) -> list[SpanOwner]:
    """Those laid before that share a key with this one; they never overlap each other."""
    index = max(0, assigned.bisect_right(owner.start) - 1)
    near = [assigned[start] for start in assigned.islice(index, assigned.bisect_left(owner.end))]
    return [each for each in near if owner.start < each.end]


def uncovered_spans(spans: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    """Which of all keys that ranges are to cover lie in none of these."""
    return _gaps(MIN_KEY, MAX_KEY, spans)


def _gaps(start: bytes, end: bytes, spans: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    gaps = []
    for first, last in sorted(spans):
        if start < first:
            gaps.append((start, min(first, end)))
        start = max(start, last)
    if start < end:
        gaps.append((start, end))
    return gaps
