"""The background work of a leader that holds lease records: finding, expiring and cleaning up (E1, E4, E6, E8)."""

from collections import deque
from collections.abc import Iterator
from itertools import islice
from typing import Final

from argosy.node.base.coroutine import LOCAL_NODE, Coro, Gather, Send, Sleep, Spawn
from argosy.ranges.base.keys import COORDINATION_SPACE, decode_key, encode_key
from argosy.ranges.routing.router import Router, write_timeout
from argosy.ranges.state.state_machine import LeaderObserver, RangeStateMachine
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.cleanup import clean_up
from argosy.txn.leases.records import LEASES_PER_MESSAGE_MAX, RECORDS_END, RECORDS_START, record_id
from argosy.txn.leases.requests import CheckpointLeases, ExpireLeases
from argosy.txn.leases.table import LeaseCounters, LeaseEntry, LeaseTable, stored_record
from argosy.txn.protocol.config import TTL_SECONDS_MIN
from argosy.txn.protocol.errors import OPERATION_ERRORS

SCAN_PAGE_KEYS: Final = 1_000  # records that a new leader reads in one step
# The shortest sleep of a reaper. Leases that become due within it share one step and one log entry.
REAP_INTERVAL_SECONDS: Final = 0.05
RETRY_SECONDS: Final = 0.5
# A new leader waits this long before a first checkpoint. Most holders whose renewal was overdue need none by then.
CHECKPOINT_DELAY_SECONDS: Final = 0.5
CHECKPOINTS_IN_FLIGHT_MAX: Final = 8
CLEANUPS_MAX: Final = 16  # concurrent cleanups per range


class LeaseKeeper(LeaderObserver):
    """A node's keeper of TTL leases. It gives each leader of lease records a table, and a reaper when one is needed.

    A node without leases runs no task and sets no timer for them.
    """

    def __init__(self, router: Router, rate_error: float) -> None:
        self.counters = LeaseCounters()
        self._router = router
        self._rate_error = rate_error
        self._database: KvDatabase | None = None
        self._tables: list[LeaseTable] = []

    @property
    def lease_count(self) -> int:
        """The number of leases in the ranges that this node leads, including those that await cleanup."""
        return sum([len(table.entries) for table in self._tables if table.is_current])

    def now(self) -> float:
        """Return the time on the node's clock."""
        return self._router.now()

    def on_lead(self, machine: RangeStateMachine) -> None:
        """Start over in a range with a new leader or a new span (rules E2 and E8)."""
        leader_state = machine.active_leader_state
        leader_state.ttl_leases = None
        first, last = _record_span(machine)
        if first >= last:
            return
        table = LeaseTable(machine, self._router.now, self._rate_error, self.counters, self._start_reaper)
        leader_state.ttl_leases = table
        self._tables = [*[each for each in self._tables if each.is_current], table]
        if next(_record_keys(machine, first, last), None) is not None:
            machine.start_leader_task(_inherit(table))

    def _start_reaper(self, table: LeaseTable) -> None:
        if self._database is None:
            self._database = KvDatabase(self._router, COORDINATION_SPACE)
        table.has_reaper = True
        table.machine.start_leader_task(Reaper(table, self._database).run())


def _record_span(machine: RangeStateMachine) -> tuple[bytes, bytes]:
    return max(machine.start, COORDINATION_SPACE + RECORDS_START), min(machine.end, COORDINATION_SPACE + RECORDS_END)


def _record_keys(machine: RangeStateMachine, first: bytes, last: bytes) -> Iterator[bytes]:
    for prefix, _, _ in machine.mvcc.scan_keys(encode_key(first), encode_key(last)):
        yield decode_key(prefix)


def _inherit(table: LeaseTable) -> Coro[None]:
    """Load the records, and checkpoint the leases that are not renewed meanwhile (rule E8).

    Below cluster version 3 the node refuses the command, and each new leader gives a full TTL.
    """
    machine, had_checkpoints = table.machine, bool(table.inherited_deadlines)
    yield from _load_records(table)
    table.inherited_deadlines = {}
    if len(machine.configuration.voters) < 2:
        return  # No other replica could use a checkpoint.
    if not had_checkpoints:
        yield Sleep(CHECKPOINT_DELAY_SECONDS)
    lease_ids = sorted([lease_id for lease_id, entry in table.entries.items() if entry.inherited])
    size = LEASES_PER_MESSAGE_MAX
    pages = [tuple(lease_ids[first : first + size]) for first in range(0, len(lease_ids), size)]
    while pages and table.is_current:
        term, version = machine.active_leader_state.term, machine.range_version
        messages = [CheckpointLeases(page, term) for page in pages[:CHECKPOINTS_IN_FLIGHT_MAX]]
        del pages[:CHECKPOINTS_IN_FLIGHT_MAX]
        yield from Gather(
            tuple([Send(LOCAL_NODE, machine.group_id, version, each, write_timeout(size)) for each in messages])
        )


def _load_records(table: LeaseTable) -> Coro[None]:
    """Add the records that the leader has inherited to its table, one page in each step."""
    machine = table.machine
    first, last = _record_span(machine)
    while table.is_current:
        keys = list(islice(_record_keys(machine, first, last), SCAN_PAGE_KEYS + 1))
        for key in keys[:SCAN_PAGE_KEYS]:
            if lease_id := record_id(key[1:]):
                table.find(lease_id)
        # The replica starts a requested reaper only when it next handles a `Ready`, which an idle one never does.
        for task in machine.background_tasks(table.now()):
            yield Spawn(task)
        if len(keys) <= SCAN_PAGE_KEYS:
            return
        first = keys[-1]
        yield Sleep(0.0)


class Reaper:
    """The task that expires the leases of one table and cleans up after them. It ends when the table is empty."""

    def __init__(self, table: LeaseTable, database: KvDatabase) -> None:
        self._table = table
        self._database = database
        self._awaiting_cleanup: deque[tuple[int, LeaseEntry]] = deque()
        self._cleaner_count = 0

    def run(self) -> Coro[None]:
        """Handle each lease when it is due."""
        table = self._table
        while table.is_current and table.entries:
            due = table.pop_due(LEASES_PER_MESSAGE_MAX)
            versions = self._triage(due)
            for _ in range(min(len(self._awaiting_cleanup), CLEANUPS_MAX - self._cleaner_count)):
                yield Spawn(self._clean())
            if versions:
                yield from self._expire(versions)
            if due:
                yield Sleep(0.0)
            else:  # A lease that is granted meanwhile cannot be due before the shortest TTL has passed.
                yield Sleep(min(max(table.next_due_at - table.now(), REAP_INTERVAL_SECONDS), TTL_SECONDS_MIN))
        table.has_reaper = False
        table.clear()

    def _triage(self, due: list[tuple[int, LeaseEntry]]) -> dict[int, int]:
        """Queue the expired leases for cleanup, and return the record version of each lease that is still live."""
        table = self._table
        versions: dict[int, int] = {}
        for lease_id, entry in due:
            record, version = stored_record(table.machine, lease_id)
            if record is None:  # A client has cleaned up.
                del table.entries[lease_id]
            elif record.expired:
                entry.expired = True
                self._awaiting_cleanup.append((lease_id, entry))
            else:
                entry.expired = False
                versions[lease_id] = version
                table.schedule(lease_id, entry, table.now() + RETRY_SECONDS)
        return versions

    def _expire(self, versions: dict[int, int]) -> Coro[None]:
        """Ask this leader once to expire the leases. Those that remain live are due again after RETRY_SECONDS."""
        machine, lease_ids = self._table.machine, tuple(sorted(versions))
        message = ExpireLeases(lease_ids, tuple([versions[lease_id] for lease_id in lease_ids]), False)
        yield Send(LOCAL_NODE, machine.group_id, machine.range_version, message, write_timeout(len(lease_ids)))

    def _clean(self) -> Coro[None]:
        table = self._table
        self._cleaner_count += 1
        while self._awaiting_cleanup and table.is_current:
            lease_id, entry = self._awaiting_cleanup.popleft()
            try:
                yield from clean_up(self._database, lease_id)
            except OPERATION_ERRORS:
                pass
            # The next triage drops the entry, or tries again.
            if table.is_current and table.entries.get(lease_id) is entry:
                table.schedule(lease_id, entry, table.now() + RETRY_SECONDS)
        self._cleaner_count -= 1
