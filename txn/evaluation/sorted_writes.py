"""Selects the keys of a large one-phase commit or prewrite that need the checks of rules C2 and C3 (rule C2b).

Those checks look up each key. Most keys of a bulk statement have only old versions or none, and no other transaction
has read them. One lookup of all keys and a few set operations show that their checks would find nothing.
"""

from collections.abc import Sequence
from operator import itemgetter
from typing import Final

from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.observer import KeyWrite
from argosy.ranges.state.timestamp_cache import RangeLeaderState

SORTED_WRITES_MIN: Final = 32  # A smaller command checks and writes each key by itself.


def keys_of(writes: Sequence[KeyWrite]) -> list[bytes]:
    """Return the written keys."""
    return list(map(itemgetter(0), writes))


def keys_to_check(mvcc: MvccStorage, keys: Sequence[bytes], ts: int) -> Sequence[bytes]:
    """Return, in order, at least those keys that have an intent, a record, or a version at or above `ts`."""
    return keys if len(keys) < SORTED_WRITES_MIN else mvcc.touched_after(keys, ts - 1)


def keys_to_admit(
    mvcc: MvccStorage,
    leader_state: RangeLeaderState,
    keys: list[bytes],
    min_commit_ts: int,
    start_ts: int,
    since_ts: int = TIMESTAMP_MAX,
) -> list[bytes]:
    """Return, in order, at least those written keys that can block the commit or push it above `min_commit_ts`.

    The first key is always among them. It stands for the low-water mark, which applies to all keys alike.
    The result also has each key with a version above `since_ts`.
    """
    if len(keys) < SORTED_WRITES_MIN:
        return keys
    selected = leader_state.keys_in_use(keys, min_commit_ts, start_ts)
    selected.update(keys_to_check(mvcc, keys, min(min_commit_ts, since_ts + 1)))
    selected.add(keys[0])
    return sorted(selected)


def put_intents_if_untouched(mvcc: MvccStorage, first: Intent, writes: Sequence[KeyWrite]) -> bool:
    """Write an intent for each write and return True, if no key can fail a check. `first` is that of the first key."""
    keys, values = keys_of(writes), [write[1] for write in writes]
    if keys_to_check(mvcc, keys, min(first.start_ts, first.commit_ts)):
        return False
    mvcc.put_intent(first, values[0])
    mvcc.put_intents(first.replace(write_keys=(), reads_in_write_set=False), keys[1:], values[1:])
    return True
