"""The work that an embedded node does when it opens and closes, because it may exit before any timer fires.

docs/internals/collection-and-expiry.md#short-runs lists the timers, and what takes their place.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Signal, Sleep, Spawn, Wait
from argosy.node.raftstore.store import Store
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.routing.router import Router
from argosy.txn.gc.collector import ENDED_CATCH_UP_SECONDS, NodeCollector, led_ranges
from argosy.txn.gc.history import measure_history
from argosy.txn.gc.safe_point import SafePointTracker, store_retention
from argosy.txn.leases.reaper import LeaseKeeper
from argosy.txn.protocol.config import Retention

POLL_SECONDS: Final = 0.0005
ELECTION_SECONDS_MAX: Final = 10.0  # without any progress in replaying the logs
UPGRADE_SECONDS_MAX: Final = 5.0
COLLECTION_SECONDS_MAX: Final = 5.0  # A pass may have to wait for the intents of a run that was killed.
BRIEF_PASS_SECONDS: Final = 0.1
SPLIT_SECONDS_MAX: Final = 2.0
CLOSE_SECONDS_MAX: Final = 0.5
POSTPONED_SECONDS: Final = 1.0
SAMPLED_DEAD_BYTES_MIN: Final = 256 << 10

_log = logging.getLogger("argosy")


@dataclass(slots=True)
class Housekeeping:
    """The housekeeping of a node without peers. Work that outlasts its time continues in the background."""

    store: Store
    router: Router
    leases: LeaseKeeper
    tracker: SafePointTracker
    collector: NodeCollector
    retention: Retention
    is_postponed: bool = False
    _writes_alone: bool = False  # The node has no peers, and is not read-only.
    _is_closing: Signal = field(default_factory=Signal)
    _has_finished: Signal = field(default_factory=Signal)

    def catch_up(self, read_only: bool, may_postpone: bool) -> Coro[None]:
        """Do a share of what has come due since the last run. Start this before the node's first step."""
        self.collector.is_held = True
        self.leases.is_held = True
        if not (yield from self._await_leaders()):
            self.collector.is_held = read_only
            self.leases.is_held = False
            return
        yield from _until(self.store, self._is_upgraded, UPGRADE_SECONDS_MAX)
        if not (yield from self.leases.settle(lambda: led_ranges(self.store))):
            _log.warning("some expired keys could not be deleted, and are still readable; check the disk's space")
        if read_only:
            return
        yield from store_retention(self.router, self.retention)
        self._writes_alone = True
        self.is_postponed = may_postpone and not self.store.dispatcher.disk.active
        if self.is_postponed:
            yield Spawn(self._maintain_ranges())
        else:
            yield from self._maintain_ranges()

    def finish(self) -> Coro[None]:
        """Do the postponed work now, and start the retention period of much new garbage."""
        if self.is_postponed:
            self._is_closing.set()
            # The next open would have to replay the removals of a close that gave up.
            removal_seconds = ENDED_CATCH_UP_SECONDS if self._newest_ending() else 0.0
            yield from Wait(self._has_finished, COLLECTION_SECONDS_MAX + removal_seconds + SPLIT_SECONDS_MAX)
        if self._writes_alone:
            self.collector.history.check(self.store)
            if measure_history(self.store).exceeds(SAMPLED_DEAD_BYTES_MIN, times_live=1):
                finished = Signal()
                yield Spawn(self._take_last_sample(finished))
                yield from Wait(finished, CLOSE_SECONDS_MAX)

    def _take_last_sample(self, finished: Signal) -> Coro[None]:
        yield from self.tracker.take_last_sample()
        finished.set()

    def remove_ended_keys(self) -> Coro[bool]:
        """Remove the rows of the keys that have expired in bulk below the safe point. Returns whether all are gone."""
        yield from self.finish()
        return (yield from self.collector.remove_ended_keys())

    def _maintain_ranges(self) -> Coro[None]:
        """Collect and split, on which no answer depends."""
        if self.is_postponed:
            yield from Wait(self._is_closing, POSTPONED_SECONDS)
        yield from self._collect()
        yield from self._split_largest()
        self.collector.is_held = False
        self.is_postponed = False
        self._has_finished.set()

    def _await_leaders(self) -> Coro[bool]:
        """Wait until the logs are replayed, and each group serves. Returns False if the log takes no writes."""
        store, replicas = self.store, self.store.replicas.by_group.values()
        progress, deadline = -1, 0.0
        while not all(each.leader_term for each in replicas):
            applied = sum([each.raft.applied for each in replicas])
            if applied != progress:
                progress, deadline = applied, store.now + ELECTION_SECONDS_MAX
            if store.now > deadline or any(each.write_error for each in store.replicas.disk_monitors):
                return False
            yield Sleep(POLL_SECONDS)
        return True

    def _is_upgraded(self) -> bool:
        versions = self.store.hooks.versions
        return versions.version >= versions.supported.highest or local_catalog(self.store).versions.held

    def _collect(self) -> Coro[None]:
        yield from self._await_pass()
        self.collector.on_safe_point(local_catalog(self.store).gc_bounds.safe_point)
        yield from self.collector.catch_up(is_opening=not self.is_postponed)

    def _await_pass(self) -> Coro[None]:
        """Wait for a pass, or for a share of one that may have to search any number of ended rows for intents."""
        finished = Signal()
        yield Spawn(self._advance_and_clear(finished))
        seconds = COLLECTION_SECONDS_MAX
        if (newest := self._newest_ending()) and not self.store.dispatcher.disk.active:
            is_opening = not self.is_postponed
            are_all_due = newest <= local_catalog(self.store).gc_bounds.safe_point
            if is_opening and are_all_due:
                seconds = BRIEF_PASS_SECONDS
            elif is_opening or are_all_due:
                yield Spawn(self._await_checkpoint(finished))
        yield from Wait(finished, seconds)

    def _newest_ending(self) -> int:
        """Return the timestamp of the newest ending, or 0."""
        return max([ending.ts for each in led_ranges(self.store) for ending in each.mvcc.endings], default=0)

    def _await_checkpoint(self, finished: Signal) -> Coro[None]:
        yield from Wait(self.tracker.has_checkpoint, COLLECTION_SECONDS_MAX)
        finished.set()

    def _advance_and_clear(self, finished: Signal) -> Coro[None]:
        yield from Wait(self.tracker.has_passed)
        yield from self.tracker.dropped_tables.finish()
        finished.set()

    def _split_largest(self) -> Coro[None]:
        """Split one range whose live rows exceed the size limit, which bounds the time of a survey."""
        live_bytes = {each: each.mvcc.statistics.summary().live_bytes for each in led_ranges(self.store)}
        machine = max(live_bytes, key=live_bytes.__getitem__, default=None)
        if machine is None or not 0 < local_catalog(self.store).settings.split_bytes < live_bytes[machine]:
            return
        is_done, key = machine.find_size_split_key()
        while not is_done:
            yield Sleep(0.0)
            is_done, key = machine.find_size_split_key()
        if key is not None:
            yield from self.router.call_pd(AdminSplit(key), SPLIT_SECONDS_MAX)


def local_catalog(store: Store) -> ClusterCatalog:
    """Return the state machine of the placement driver, of which the node must be a member."""
    catalog = store.replicas.by_group[PD_GROUP_ID].machine
    assert isinstance(catalog, ClusterCatalog), "a node without peers must hold the catalog"
    return catalog


def finish_commits(store: Store, is_shared: bool = False) -> Coro[None]:
    """Wait for the intents of the last commits while their number falls. Later opens would have to search for them.

    A shared node waits only briefly, because the other processes stall meanwhile.
    """
    for machine in led_ranges(store):
        if (decided := machine.active_leader_state.decided) is not None:
            decided.is_awaited.set()
    fewest = _new_intent_count(store)
    deadline = store.now + CLOSE_SECONDS_MAX
    while fewest and store.now < deadline:
        yield Sleep(POLL_SECONDS)
        count = _new_intent_count(store)
        if count < fewest and not is_shared:
            deadline = store.now + CLOSE_SECONDS_MAX
        fewest = min(fewest, count)


def _new_intent_count(store: Store) -> int:
    return sum([each.mvcc.statistics.new_intent_count for each in led_ranges(store)])


def _until(store: Store, condition: Callable[[], bool], seconds: float) -> Coro[None]:
    deadline = store.now + seconds
    while not condition() and store.now < deadline:
        yield Sleep(POLL_SECONDS)
