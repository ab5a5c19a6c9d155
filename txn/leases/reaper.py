"""The background work of a leader that holds lease records: finding, expiring and cleaning up (E1, E4, E6, E8)."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from itertools import chain, product
from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.ranges.base.keys import COORDINATION_SPACE, DEADLINE_SUFFIX, decode_key, encode_key
from argosy.ranges.routing.router import Router
from argosy.ranges.state.endings import ENDED_LEASES_MAX
from argosy.ranges.state.state_machine import NO_OBSERVER, LeaderObserver, RangeStateMachine
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.checkpoints import WALL_SECONDS_MIN, LeaseClocks, unpack_checkpoint
from argosy.txn.leases.cleanup import Lane, clean_up
from argosy.txn.leases.legacy.conversion import Converter
from argosy.txn.leases.records import (
    CONVERSION_KEY,
    LEASES_PER_MESSAGE_MAX,
    RECORDS_END,
    RECORDS_START,
    LeaseRecord,
    record_id,
    record_range_key,
)
from argosy.txn.leases.table import LeaseCounters, LeaseEntry, LeaseTable, stored_record
from argosy.txn.leases.window_ids import DATED_IDS, DISTANT_SECONDS, has_date
from argosy.txn.protocol.config import TTL_SECONDS_MIN
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.protocol.lease_names import is_window
lazy from argosy.txn.leases.naming.ending import end_leases, is_worth_an_ending
lazy from argosy.txn.leases.naming.sweep import KeysLeft
lazy from argosy.txn.leases.requests import ExpireLeases, StoreDeadlines, send_to

SCAN_PAGE_KEYS: Final = 1_000  # records that a new leader reads in one step
# The shortest sleep of a reaper. Leases that become due within it share one step and one log entry.
REAP_INTERVAL_SECONDS: Final = 0.05
RETRY_SECONDS: Final = 0.5
SETTLE_POLL_SECONDS: Final = 0.001
STALL_SECONDS: Final = 10.0
DEFERRAL_SECONDS: Final = 60.0  # An embedded node loads its distant leases this long after the open.
_DATED_END: Final = encode_key(record_range_key(DATED_IDS.stop))
_CONVERSION_PREFIX: Final = encode_key(CONVERSION_KEY)  # Its deadline row is no checkpoint.


class LeaseKeeper(LeaderObserver):
    """A node's keeper of TTL leases. It gives each leader of lease records a table, and a reaper when one is needed.

    A node without leases runs no task and sets no timer for them.
    """

    def __init__(self, router: Router, clocks: LeaseClocks, rate_error: float) -> None:
        self.counters = LeaseCounters()
        self._router = router
        self._clocks = clocks
        self._rate_error = rate_error
        self.is_held = False  # No cleanup begins, because an open may give the leases an ending instead.
        self._database: KvDatabase | None = None
        self.lanes = {kind: Lane(*kind) for kind in product((False, True), repeat=2)}
        self.next_observer = NO_OBSERVER  # It learns of each leadership after this keeper.
        self._converter = Converter(lambda: self.database)
        self._tables: list[LeaseTable] = []

    @property
    def lease_count(self) -> int:
        """The number of leases in the ranges that this node leads, including those that await cleanup."""
        return sum([len(table.entries) for table in self._tables if table.is_current])

    @property
    def database(self) -> KvDatabase:
        """The node's own client, which a node without leases never creates."""
        if self._database is None:
            self._database = KvDatabase(self._router, COORDINATION_SPACE)
        return self._database

    def settle(self, led_ranges: Callable[[], Iterable[RangeStateMachine]]) -> Coro[bool]:
        """Wait until the keys of the leases that have ended are gone, and the others have checkpoints (E9 and E14).

        Set `is_held` before the node's first step. Returns False if the work has stalled, as on a full disk.
        """
        ended: dict[LeaseTable, list[int]] = {}
        for table in self._tables:
            ended[table] = yield from _store_checkpoints(table)
        if any(table.entries or table.has_deferred for table in ended):
            with suppress(*OPERATION_ERRORS):  # The ordinary cleanup takes over.
                yield from self._end_many(ended, led_ranges)
        self.is_held = False
        for table, lease_ids in ended.items():
            if not (yield from _await_records(table, lease_ids, lambda record: record is None)):
                return False
        return True

    def _end_many(
        self, ended: dict[LeaseTable, list[int]], led_ranges: Callable[[], Iterable[RangeStateMachine]]
    ) -> Coro[None]:
        """Do a share of the conversion. If that is complete, and the leases have many keys, give them an ending."""
        is_converted = yield from self._converter.convert_at_open()
        lease_ids = sorted(chain.from_iterable(ended.values()))[:ENDED_LEASES_MAX]
        if not is_converted or not is_worth_an_ending(list(led_ranges()), lease_ids):
            return
        for table, own_ids in ended.items():
            if not (yield from _await_records(table, own_ids, lambda record: record is None or record.expired)):
                return
        yield from end_leases(self.database, list(led_ranges()), lease_ids)

    def start_conversion(self) -> Coro[None]:
        """Start the conversion in the background, unless it has ended (rule E13)."""
        if not self.is_held:
            yield from self._converter.start()

    def on_clock_reading(self, clock_id: int, milliseconds: int) -> None:
        """Remember the reading, by which this node can tell the age of that clock's checkpoints (rule E9)."""
        self._clocks.observe(clock_id, milliseconds)

    def now(self) -> float:
        """Return the time on the node's clock."""
        return self._router.now()

    def on_lead(self, machine: RangeStateMachine) -> None:
        """Start over in a range with a new leader or a new span (rules E2 and E8)."""
        self._create_table(machine)
        self.next_observer.on_lead(machine)

    def _create_table(self, machine: RangeStateMachine) -> None:
        leader_state = machine.active_leader_state
        leader_state.ttl_leases = None
        first, last = _record_span(machine)
        if first >= last:
            return
        table = LeaseTable(machine, self._clocks, self._rate_error, self.counters, self._start_reaper)
        leader_state.ttl_leases = table
        self._tables = [*[each for each in self._tables if each.is_current], table]
        if next(machine.mvcc.scan_keys(encode_key(first), encode_key(last)), None) is not None:
            table.is_loading = True
            machine.start_leader_task(_load_records(table))

    def _start_reaper(self, table: LeaseTable) -> None:
        table.has_reaper = True
        table.machine.start_leader_task(Reaper(table, self).run())


def _record_span(machine: RangeStateMachine) -> tuple[bytes, bytes]:
    return max(machine.start, COORDINATION_SPACE + RECORDS_START), min(machine.end, COORDINATION_SPACE + RECORDS_END)


def _store_checkpoints(table: LeaseTable) -> Coro[list[int]]:
    """Wait for the table, and store the checkpoints that are missing. Returns the leases that have ended."""
    while table.is_loading and table.is_current:
        yield Sleep(0.0)
    now = table.now()
    ended, unstored = [], []
    for lease_id, entry in sorted(table.entries.items()):
        if entry.expired or entry.deadline <= now:
            ended.append(lease_id)
        elif entry.stored_until == inf or entry.checkpoint_at <= now:
            unstored.append(lease_id)
    # The last ids go first, because a new checkpoint hides the later dates from the open after a crash.
    while unstored:
        yield send_to(table.machine, StoreDeadlines(tuple(unstored[-LEASES_PER_MESSAGE_MAX:])))
        del unstored[-LEASES_PER_MESSAGE_MAX:]
    return ended


def _await_records(
    table: LeaseTable, awaited: Sequence[int], condition: Callable[[LeaseRecord | None], bool]
) -> Coro[bool]:
    """Wait until the records of leases meet a condition. Returns False if the node has stopped writing."""
    lease_ids = list(awaited)
    progress, deadline = -1, inf
    while lease_ids:
        if condition(stored_record(table.machine, lease_ids[-1])[0]):
            lease_ids.pop()
            continue
        if progress != table.machine.mvcc.statistics.newest_write:
            progress = table.machine.mvcc.statistics.newest_write
            deadline = table.now() + STALL_SECONDS
        if table.now() > deadline:
            return False
        yield Sleep(SETTLE_POLL_SECONDS)
    return True


def _load_records(table: LeaseTable) -> Coro[None]:
    """Add the records that the leader has inherited to its table. A short run never loads the distant ones."""
    yield from _load_pages(table, may_defer=table.clocks.is_alone())
    table.is_loading = False
    if table.has_deferred:
        yield Sleep(DEFERRAL_SECONDS)
        yield from _load_pages(table, may_defer=False)


def _load_pages(table: LeaseTable, may_defer: bool) -> Coro[None]:
    """Load one page in each step."""
    first, last = map(encode_key, _record_span(table.machine))
    while table.is_current and first < last:
        prefixes, first = _scan_page(table, first, last, may_defer)
        for prefix in prefixes:
            if lease_id := record_id(decode_key(prefix)[1:]):
                table.find(lease_id)
        # The replica starts a requested reaper only when it next advances, which an idle one never does.
        for task in table.machine.background_tasks(table.now()):
            yield Spawn(task)
        if first < last:
            yield Sleep(0.0)


def _scan_page(table: LeaseTable, first: bytes, last: bytes, may_defer: bool) -> tuple[list[bytes], bytes]:
    """Return the encoded keys of the records to load, and the start of the next page."""
    prefixes: list[bytes] = []
    for count, (prefix, suffix, row) in enumerate(table.machine.mvcc.scan_keys(first, last)):
        if count == SCAN_PAGE_KEYS:
            return prefixes, prefix
        is_checkpoint = suffix == DEADLINE_SUFFIX and prefix != _CONVERSION_PREFIX
        if not (may_defer and is_checkpoint and table.clocks.outlasts(unpack_checkpoint(row), DISTANT_SECONDS)):
            prefixes.append(prefix)
            continue
        table.has_deferred = True
        deadline = unpack_checkpoint(row).wall_deadline
        if deadline >= WALL_SECONDS_MIN and has_date(record_id(decode_key(prefix)[1:]), deadline):
            return prefixes, _DATED_END  # The leases with later dates are not due either (rule E18).
    return prefixes, last


class Reaper:
    """The task that expires the leases of one table and cleans up after them. It ends when the table is empty."""

    def __init__(self, table: LeaseTable, keeper: LeaseKeeper) -> None:
        self._table = table
        self._keeper = keeper

    def run(self) -> Coro[None]:
        """Handle each lease when it is due."""
        table = self._table
        yield from self._keeper.start_conversion()
        while table.is_current and table.entries:
            due = table.pop_due(LEASES_PER_MESSAGE_MAX)
            versions = yield from self._triage(due)
            if versions:
                yield from self._expire_or_store(versions)
            if due or table.is_loading:
                yield Sleep(0.0)
            else:  # A lease that is granted meanwhile cannot be due before the shortest TTL has passed.
                yield Sleep(min(max(table.next_due_at - table.now(), REAP_INTERVAL_SECONDS), TTL_SECONDS_MIN))
                yield from self._keeper.start_conversion()
        table.has_reaper = False
        table.clear()

    def _triage(self, due: list[tuple[int, LeaseEntry]]) -> Coro[dict[int, int]]:
        """Queue the expired leases for cleanup, and return the record version of each lease that is still live."""
        table = self._table
        versions: dict[int, int] = {}
        expired = []
        for lease_id, entry in due:
            record, version = stored_record(table.machine, lease_id)
            if record is None:  # A client has cleaned up.
                del table.entries[lease_id]
            elif record.expired:
                entry.expired = True
                expired.append((lease_id, entry))
            else:
                entry.expired = False
                versions[lease_id] = version
                seconds_left = entry.deadline - table.now()
                pause = seconds_left if 0 < seconds_left < RETRY_SECONDS else RETRY_SECONDS
                table.schedule(lease_id, entry, table.now() + pause)
        if expired:
            yield Spawn(self._queue_cleanups(expired))
        return versions

    def _expire_or_store(self, versions: dict[int, int]) -> Coro[None]:
        """Ask this leader once to expire the leases that have ended, and for checkpoints of the others.

        Those for which that fails are due again after RETRY_SECONDS.
        """
        table, now = self._table, self._table.now()
        ended = tuple(sorted([lease_id for lease_id in versions if table.entries[lease_id].deadline <= now]))
        others = tuple(sorted(versions.keys() - ended))
        together = {}
        for lease_id in ended:
            if table.machine.mvcc.get_intent(record_range_key(lease_id)) is None:
                together[lease_id] = versions[lease_id]
            else:  # The command waits for the intent, whose transaction may depend on an unavailable range.
                yield Spawn(self._expire({lease_id: versions[lease_id]}))
        if together:
            yield from self._expire(together)
        if others:
            yield send_to(table.machine, StoreDeadlines(others))

    def _expire(self, versions: dict[int, int]) -> Coro[None]:
        yield send_to(self._table.machine, ExpireLeases(tuple(versions), tuple(versions.values()), False))

    def _queue_cleanups(self, expired: list[tuple[int, LeaseEntry]]) -> Coro[None]:
        while self._keeper.is_held:
            yield Sleep(SETTLE_POLL_SECONDS)
        for lease_id, entry in expired:
            lane = self._keeper.lanes[is_window(lease_id), entry.obstacle is not None]
            yield from lane.cleanups.submit(self._clean(lease_id, entry, lane), entry.obstacle)

    def _clean(self, lease_id: int, entry: LeaseEntry, lane: Lane) -> Coro[None]:
        table = self._table
        if table.is_current and stored_record(table.machine, lease_id)[0] is not None:
            try:
                yield from clean_up(self._keeper.database, lease_id, lane)
                lane.cleanups.accelerate()  # An outage may have ended.
            except OPERATION_ERRORS as error:
                entry.obstacle = error.group_ids if isinstance(error, KeysLeft) else type(error).__name__
        if not table.is_current or table.entries.get(lease_id) is not entry:
            return
        if stored_record(table.machine, lease_id)[0] is None:
            del table.entries[lease_id]
        else:  # The next triage drops the entry, or tries again.
            table.schedule(lease_id, entry, table.now() + RETRY_SECONDS)
