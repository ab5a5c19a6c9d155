"""The spans that stand in for more keys or spans than a transaction keeps.

Widening a read set is safe, but can cause conflicts. Keys that share a long prefix are therefore joined first, so that
a span does not reach from one table into another.
"""

from bisect import bisect_left
from collections.abc import Sequence
from heapq import heappop, heappush
from typing import Final

from argosy.txn.protocol.config import SPANS_MAX

Span = tuple[bytes, bytes]
CONDENSED_SPANS_MAX: Final = 256  # that one call of `condense_keys` makes


def coalesce_spans(spans: Sequence[Span], limit: int = SPANS_MAX) -> tuple[Span, ...]:
    """Return sorted, disjoint spans that cover `spans`, widened if necessary so that there are at most `limit`."""
    merged: list[Span] = []
    for start, end in sorted(spans):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        else:
            merged.append((start, end))
    if len(merged) <= limit:
        return tuple(merged)
    shared = [_shared_length(merged[index - 1][1], merged[index][0]) for index in range(1, len(merged))]
    starts = [0, *sorted([index + 1 for index in sorted(range(len(shared)), key=shared.__getitem__)[: limit - 1]])]
    ends = [*starts[1:], len(merged)]
    return tuple([(merged[first][0], merged[last - 1][1]) for first, last in zip(starts, ends, strict=True)])


def _shared_length(first: bytes, second: bytes) -> int:
    """Return the length of the common prefix of two keys."""
    length = min(len(first), len(second))
    return length - ((int.from_bytes(first[:length]) ^ int.from_bytes(second[:length])).bit_length() + 7) // 8


def condense_keys(reads: dict[bytes, None], kept_max: int) -> list[Span]:
    """Replace all but at most `kept_max` keys of `reads` by spans, which are returned. The others keep their order.

    The keys are divided at their shortest distinguishing prefixes for as long as the number of groups allows. Those of
    small groups stay, because a transaction may depend on them in other ways, as on the version of SQL's catalog.
    """
    keys, small = sorted(reads), kept_max // CONDENSED_SPANS_MAX
    groups = [(_shared_length(keys[0], keys[-1]), 0, len(keys))]  # a heap of the groups that are not small
    for _ in range(min(CONDENSED_SPANS_MAX, kept_max) - 1):
        if not groups or groups[0][2] - groups[0][1] == 1:
            break
        length, first, last = heappop(groups)
        middle = bisect_left(keys, keys[last - 1][: length + 1], first, last)
        for low, high in ((first, middle), (middle, last)):
            if high - low > small:
                heappush(groups, (_shared_length(keys[low], keys[high - 1]), low, high))
    for _, first, last in groups:
        for key in keys[first:last]:
            del reads[key]
    return [(keys[first], keys[last - 1] + b"\x00") for _, first, last in groups]
