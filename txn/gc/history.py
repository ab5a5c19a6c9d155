"""The warning that old versions take many times the space of the live data."""

import logging
from itertools import islice
from typing import Final, NamedTuple

from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import decode_key
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import KEEP_EVERYTHING_SECONDS, Retention
lazy from argosy.txn.protocol.key_names import SHOWN_CHARACTERS_MAX
lazy from argosy.txn.protocol.key_notation import KeyNotation, space_of

WARNED_BYTES_MIN: Final = 64 << 20
WARNED_TIMES_LIVE: Final = 8
NEW_BYTES_MIN: Final = 4 << 10  # A range that has gained less may have stored only the samples of the collection.
SEGMENTS_MAX: Final = 4096
CANDIDATE_KEYS: Final = 8
COUNTED_VERSIONS_MAX: Final = 32


class History(NamedTuple):
    """The bytes of old versions and of live data on a node."""

    dead_bytes: int
    live_bytes: int

    def exceeds(self, bytes_min: int, times_live: int) -> bool:
        """Return whether the old versions reach both a size and a multiple of the live data."""
        return self.dead_bytes >= max(bytes_min, times_live * self.live_bytes)


def _ranges(store: Store) -> list[RangeStateMachine]:
    machines = [each.machine for each in store.replicas.by_group.values() if not each.restoring]
    return [each for each in machines if isinstance(each, RangeStateMachine)]


def _dead_bytes(machine: RangeStateMachine) -> int:
    return machine.size - machine.mvcc.statistics.summary().live_bytes


def measure_history(store: Store) -> History:
    """Add up the summaries of a node's replicas."""
    ranges = _ranges(store)
    dead_bytes = sum(map(_dead_bytes, ranges))
    return History(dead_bytes, sum([each.size for each in ranges]) - dead_bytes)


class HistoryMonitor:
    """The source of at most one warning in a node's run. A run that only reads gets none."""

    def __init__(self, retention: Retention) -> None:
        self._retention = retention
        self._has_warned = False

    def check(self, store: Store) -> None:
        """Log the warning if it is due."""
        if self._has_warned:
            return
        growing = [each for each in _ranges(store) if each.mvcc.statistics.added_bytes >= NEW_BYTES_MIN]
        if not growing or not (history := measure_history(store)).exceeds(WARNED_BYTES_MIN, WARNED_TIMES_LIVE):
            return
        machine = max(growing, key=_dead_bytes)
        versions = _sample_versions(machine)
        # Each side of a split inherits all dead bytes (rule GC2), so the rows must confirm an estimate.
        if max(versions.values(), default=0) < (WARNED_TIMES_LIVE if machine.mvcc.statistics.is_estimate else 2):
            return
        self._has_warned = True
        key = KeyNotation().format(decode_key(max(versions, key=versions.__getitem__)))
        # A key can be a secret, and must stay out of the log.
        place = key.partition("[")[0] if space_of(key) == "mapping" else f"range {machine.group_id}"
        logging.getLogger("argosy").warning(
            "overwritten and deleted values, such as those in %s, take about %d MiB before compression, and "
            "the live data %d MiB; they are kept %s, so lower retention_seconds (--retention-seconds) to keep less",
            place[:SHOWN_CHARACTERS_MAX],
            history.dead_bytes >> 20,
            history.live_bytes >> 20,
            f"for {self._retention.seconds:g} seconds"
            if self._retention.seconds < KEEP_EVERYTHING_SECONDS
            else "forever",
        )


def _sample_versions(machine: RangeStateMachine) -> dict[bytes, int]:
    """Return a capped count of rows for a few encoded keys. A key is chosen in proportion to its bytes."""
    view = machine.mvcc.stored
    first, last = machine.span()
    stride = max(1, machine.size // CANDIDATE_KEYS)
    versions: dict[bytes, int] = {}
    passed = stride // 2
    for start, size in view.segment_sizes(first, last, SEGMENTS_MAX):
        passed += size
        if passed >= stride and len(versions) < CANDIDATE_KEYS:
            passed = 0
            for prefix, _, _ in islice(view.scan(start, last, cut=True), 1):
                versions[prefix] = sum(1 for _ in islice(view.rows(prefix, b"", cut=True), COUNTED_VERSIONS_MAX))
    return versions
