"""Selects the keys of a large one-phase commit that need the checks of rule C2 (rule C2b).

Those checks look up each key. Most keys of a bulk load have no rows, and have not been read, so one scan of the span
and a few set operations show that their checks would find nothing.
"""

from bisect import bisect_left
from collections.abc import Sequence
from operator import itemgetter
from typing import Final

from argosy.ranges.base.keys import VERSION_KIND, decode_key, encode_key, encoded_key_end, version_commit_ts
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.timestamp_cache import RangeLeaderState

SORTED_WRITES_MIN: Final = 32  # A smaller commit checks and writes each key by itself.
# The scan gives up when it has met more foreign keys than this plus the written keys that it has passed. It therefore
# never costs much more than the lookups that it replaces.
FOREIGN_KEYS_SLACK: Final = 8

Writes = Sequence[tuple[bytes, bytes | None]]
_key_of: Final = itemgetter(0)


def writes_to_check(mvcc: MvccStorage, writes: Writes, ts: int) -> Writes:
    """Return, in order, at least those of the sorted writes whose key has an intent, or a version at or above `ts`."""
    keys: list[bytes] = list(map(_key_of, writes))
    selected: list[tuple[bytes, bytes | None]] = []
    position = foreign = 0
    for prefix, suffix, _ in mvcc.scan_keys(encode_key(keys[0]), encoded_key_end(encode_key(keys[-1]))):
        key = decode_key(prefix)
        position = bisect_left(keys, key, position)
        if keys[position] != key:
            foreign += 1
            if foreign > position + FOREIGN_KEYS_SLACK:
                selected += writes[position:]
                break
        elif suffix[0] != VERSION_KIND or version_commit_ts(suffix) >= ts:
            selected.append(writes[position])
    return selected


def keys_to_admit(mvcc: MvccStorage, leader_state: RangeLeaderState, writes: Writes, min_commit_ts: int) -> list[bytes]:
    """Return, in order, at least those written keys that can block the commit or push it above `min_commit_ts`.

    The first key is always among them. It stands for the low-water mark, which applies to all keys alike.
    """
    if len(writes) < SORTED_WRITES_MIN:
        return [key for key, _ in writes]
    keys = leader_state.keys_in_use(set(map(_key_of, writes)), min_commit_ts)
    keys.update(map(_key_of, writes_to_check(mvcc, writes, min_commit_ts)))
    keys.add(writes[0][0])
    return sorted(keys)
