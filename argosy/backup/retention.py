"""The choice of the backups that have expired, although some of their times may come from a wrong clock."""

from collections.abc import Sequence
from itertools import accumulate, pairwise

from argosy.backup.manifest import Manifest


def oldest_needed(newest_first: Sequence[Manifest], retain: float, gap_max: float) -> int:
    """Return the number of the oldest backup that the last `retain` seconds need, or 0 if they need all.

    A backup's age is the sum of the gaps between the later ones. A gap counts as at most `gap_max` in either direction,
    so a clock that jumps ages the backups by little, and that is undone when it jumps back.
    """
    gaps = [min(max(later.time - earlier.time, -gap_max), gap_max) for later, earlier in pairwise(newest_first)]
    boundary = 0
    for manifest, age in zip(newest_first, accumulate(gaps, initial=0.0), strict=False):
        if 0 <= age < retain:  # A later backup that seems older does not replace this one.
            boundary = 0
        elif age >= retain and manifest.base_id is None:
            boundary = boundary or manifest.number
    return boundary
