"""The limit on the timestamp caches of a node. Each range bounds its own, but a node may lead any number of ranges."""

from collections.abc import Iterable
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.raftstore.store import Store
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState

NODE_KEYS_MAX: Final = 2_000_000  # about 256 MiB, at a scale of 1
CHECK_SECONDS: Final = 0.5


def limit_timestamp_caches(store: Store) -> Coro[None]:
    """Keep the caches within their share of the memory budget, for as long as the node runs."""
    while True:
        yield Sleep(CHECK_SECONDS)
        shrink_caches(_leader_states(store), int(NODE_KEYS_MAX * store.settings.memory_scale))


def _leader_states(store: Store) -> list[RangeLeaderState]:
    machines = [each.machine for each in store.replicas.by_group.values() if each.leader_term]
    return [each.leader_state for each in machines if isinstance(each, RangeStateMachine) and each.leader_state]


def shrink_caches(states: Iterable[RangeLeaderState], keys_max: int) -> None:
    """Evict the older reads of the largest caches, until all together have at most `keys_max` keys or each had a turn.

    The recent reads go at a later call. Evicting them at once would push the transactions that are still running.
    The keys that are owed an entry go last, for the same reason.
    """
    by_size = sorted(states, key=RangeLeaderState.cached_keys)
    excess = sum(map(RangeLeaderState.cached_keys, by_size)) - keys_max
    while excess > 0 and by_size:
        state = by_size.pop()
        excess -= state.cached_keys()
        if state.owed_reads is not None and state.owed_reads.weight == state.cached_keys():
            state.owed_reads.coarsen()
        state.evict_older_reads()
        excess += state.cached_keys()
