"""The deadlines of the TTL leases in one range, in the memory of its leader (rule E1)."""

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from heapq import heapify, heappop, heappush
from math import floor, inf, log2
from typing import Final

from argosy.ranges.base.keys import VERSION_SUFFIX, encode_key, version_commit_ts
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.version_rows import (
    version_value,
)
from argosy.txn.leases.checkpoints import LeaseClocks, stored_checkpoint
from argosy.txn.leases.records import LeaseRecord, record_range_key, unpack_record

HEAP_SLACK: Final = 64  # The heap is rebuilt when it has this many items more than twice the number of leases.
# A new leader expires no lease sooner than this, so that a holder that could reach no leader has time to renew.
NEW_LEADER_GRACE_SECONDS: Final = 2.0
# A new leader waits this long before a first checkpoint. Most holders whose renewal was overdue need none by then.
CHECKPOINT_DELAY_SECONDS: Final = 0.5
CHECKPOINT_SECONDS: Final = 60.0  # from a renewal to a checkpoint, and at least between two checkpoints
CHECKPOINTS_PER_TTL: Final = 100


@dataclass(slots=True)
class LeaseCounters:
    """The work that one node has done on TTL leases as a leader, since it started."""

    granted: int = 0
    renewed: int = 0
    expired: int = 0
    revoked: int = 0


class LeaseEntry:
    """A leader's knowledge of one lease. An expired lease keeps its entry until it has been cleaned up.

    A keep-alive may promise nothing beyond `stored_until`, and nothing at all while `is_storing` (rule E8).
    """

    __slots__ = ("checkpoint_at", "deadline", "due_at", "expired", "is_storing", "obstacle", "stored_until", "ttl_ms")

    def __init__(self, record: LeaseRecord, deadline: float) -> None:
        self.expired = record.expired
        self.obstacle: Hashable = None  # why the last cleanup has left the record
        self.ttl_ms = record.ttl_ms
        self.deadline = deadline
        self.due_at = inf  # when the reaper looks at the lease next
        self.checkpoint_at = inf
        self.stored_until = inf
        self.is_storing = False

    @property
    def next_event_at(self) -> float:
        """The time of the expiry or of the next checkpoint."""
        return min(self.deadline, self.checkpoint_at)

    def on_stored(self, now: float, until: float) -> None:
        """Note that a checkpoint has been applied."""
        self.stored_until = until
        self.is_storing = False
        self.plan_checkpoint(now, now)

    def plan_checkpoint(self, now: float, stored_at: float) -> None:
        """Choose a round time for the next checkpoint, so that the leases with long TTLs share few log entries."""
        interval = self.ttl_ms / 1000 / CHECKPOINTS_PER_TTL
        step = 2.0 ** floor(log2(interval))
        self.checkpoint_at = max(now + CHECKPOINT_SECONDS, (stored_at + interval) // step * step)


class LeaseTable:
    """The leases of one range, for one leadership term and one span.

    1. An entry is live only if the record is, or if a transaction has deleted that (rule E15). The commands that
       write records update the table when they are applied.
    2. A record may lack an entry, until the reaper's scan or a request finds it. It then gets a full TTL (rule E2),
       or what its checkpoint has left of that (rule E8).
    3. A keep-alive rarely touches the heap. That is ordered by `due_at`, which is corrected when it is reached, so
       the cost of a keep-alive does not grow with the number of leases.
    4. `wake_reaper` is called whenever there is work and `has_reaper` is false.
    """

    def __init__(
        self,
        machine: RangeStateMachine,
        clocks: LeaseClocks,
        rate_error: float,
        counters: LeaseCounters,
        wake_reaper: Callable[["LeaseTable"], None],
    ) -> None:
        self.machine = machine
        self.clocks = clocks
        self.now = clocks.now
        self.rate_error = rate_error
        self.counters = counters
        self.entries: dict[int, LeaseEntry] = {}
        self.is_loading = False
        self.has_deferred = False  # The open has passed over distant leases (rule E18).
        self.has_reaper = False
        self._wake_reaper = wake_reaper
        self._heap: list[tuple[float, int]] = []

    @property
    def is_current(self) -> bool:
        """Whether the term and the span for which the table was made still last."""
        return table_of(self.machine) is self

    @property
    def next_due_at(self) -> float:
        """The earliest time at which `pop_due` may return a lease."""
        return self._heap[0][0] if self._heap else inf

    def add(self, lease_id: int, record: LeaseRecord) -> LeaseEntry:
        """Start a TTL for a record that was just written, or schedule an expired one's cleanup."""
        entry = self.entries[lease_id] = LeaseEntry(record, self.now() + record.ttl_ms / 1000)
        entry.checkpoint_at = self.now() + CHECKPOINT_SECONDS
        self.schedule(lease_id, entry, self.now() if record.expired else entry.next_event_at)
        return entry

    def find(self, lease_id: int) -> LeaseEntry | None:
        """Return the entry of a lease, after adding it if it only has a record."""
        entry = self.entries.get(lease_id)
        if entry is not None:
            return entry
        record, _ = stored_record(self.machine, lease_id)
        return None if record is None else self._inherit(lease_id, record)

    def find_live(self, lease_id: int) -> LeaseEntry | None:
        """Return the entry of a lease whose record is live."""
        entry = self.find(lease_id)
        if entry is None or entry.expired or stored_record(self.machine, lease_id)[0] is None:
            return None
        return entry

    def _inherit(self, lease_id: int, record: LeaseRecord) -> LeaseEntry:
        now, is_alone = self.now(), self.clocks.is_alone()
        entry = self.entries[lease_id] = LeaseEntry(record, now + record.ttl_ms / 1000)
        entry.checkpoint_at = now if is_alone else now + CHECKPOINT_DELAY_SECONDS
        checkpoint = stored_checkpoint(self.machine, lease_id)
        if checkpoint is not None:
            remaining = checkpoint.remaining_ms / 1000 - self.clocks.seconds_since(checkpoint.reading)
            entry.deadline = min(entry.deadline, now + max(remaining, 0.0 if is_alone else NEW_LEADER_GRACE_SECONDS))
            entry.stored_until = -inf
            if self.clocks.is_own(checkpoint.reading):
                entry.plan_checkpoint(now, checkpoint.reading.boot_ms / 1000)
        self.schedule(lease_id, entry, now if record.expired else entry.next_event_at)
        return entry

    def schedule(self, lease_id: int, entry: LeaseEntry, at: float) -> None:
        """Make a lease due at the time `at`, in place of any earlier choice."""
        if len(self._heap) > HEAP_SLACK + 2 * len(self.entries):
            self._heap = [(each.due_at, each_id) for each_id, each in self.entries.items() if each.due_at < inf]
            heapify(self._heap)
        entry.due_at = at
        heappush(self._heap, (at, lease_id))
        self.ensure_reaper()

    def ensure_reaper(self) -> None:
        """Start the reaper unless it is running."""
        if not self.has_reaper:
            self._wake_reaper(self)

    def clear(self) -> None:
        """Free the memory of a table that is empty or no longer current."""
        self.entries, self._heap = {}, []

    def pop_due(self, limit: int) -> list[tuple[int, LeaseEntry]]:
        """Return up to `limit` leases that are due for expiry, cleanup or a checkpoint, and unschedule them."""
        due: list[tuple[int, LeaseEntry]] = []
        now, heap = self.now(), self._heap
        while heap and heap[0][0] <= now and len(due) < limit:
            at, lease_id = heappop(heap)
            entry = self.entries.get(lease_id)
            if entry is None or entry.due_at != at:
                continue
            if entry.expired or entry.next_event_at <= now:
                entry.due_at = inf
                due.append((lease_id, entry))
            else:
                entry.due_at = entry.next_event_at
                heappush(heap, (entry.due_at, lease_id))
        return due


def table_of(machine: RangeStateMachine) -> LeaseTable | None:
    """Return the table of a range, or None unless this replica leads a range that can hold lease records."""
    leader_state = machine.leader_state
    table = None if leader_state is None else leader_state.ttl_leases
    return table if isinstance(table, LeaseTable) else None


def stored_record(machine: RangeStateMachine, lease_id: int) -> tuple[LeaseRecord | None, int]:
    """Return the newest applied record of a lease and its version, or (None, 0).

    An intent is ignored. A transaction only ever deletes a record, together with its keys (rules E6 and E15).
    """
    for suffix, row in machine.mvcc.view.rows(encode_key(record_range_key(lease_id)), VERSION_SUFFIX):
        record = unpack_record(version_value(row))
        return record, 0 if record is None else version_commit_ts(suffix)
    return None, 0
