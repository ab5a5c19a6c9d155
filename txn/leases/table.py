"""The deadlines of the TTL leases in one range, which exist only in the memory of its leader (rule E1)."""

from collections.abc import Callable
from dataclasses import dataclass
from heapq import heapify, heappop, heappush
from math import inf
from typing import Final

from argosy.ranges.base.keys import VERSION_SUFFIX, encode_key, version_commit_ts
from argosy.ranges.state.mvcc import VERSION_VALUE
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.leases.checkpoints import NEW_LEADER_GRACE_SECONDS, take_inherited
from argosy.txn.leases.records import LeaseRecord, record_range_key, unpack_record

HEAP_SLACK: Final = 64  # The heap is rebuilt when it has this many items more than twice the number of leases.


@dataclass(slots=True)
class LeaseCounters:
    """The work that one node has done on TTL leases as a leader, since it started."""

    granted: int = 0
    renewed: int = 0
    expired: int = 0
    revoked: int = 0


class LeaseEntry:
    """A leader's knowledge of one lease. An expired lease keeps its entry until it has been cleaned up."""

    __slots__ = ("checkpointed", "deadline", "due_at", "expired", "inherited", "ttl_ms")

    def __init__(self, record: LeaseRecord, deadline: float) -> None:
        self.expired = record.expired
        self.ttl_ms = record.ttl_ms
        self.deadline = deadline
        self.due_at = inf  # when the reaper looks at the lease next
        self.inherited = False  # This leader has found the lease, and has neither renewed nor checkpointed it.
        self.checkpointed = False  # A keep-alive must first end the checkpoint of this term (rule E8).


class LeaseTable:
    """The leases of one range, for one leadership term and one span.

    1. An entry is live only if the record is. The commands that write records update the table when they are applied.
    2. A record may lack an entry, until the reaper's scan or a request finds it. It then gets a full TTL (rule E2),
       or what a checkpoint of the previous leader has left of that (rule E8).
    3. A keep-alive changes only `deadline`. The heap is ordered by `due_at`, which is corrected when it is reached, so
       the cost of a keep-alive does not grow with the number of leases.
    4. `wake_reaper` is called whenever there is work and `has_reaper` is false.
    """

    def __init__(
        self,
        machine: RangeStateMachine,
        now: Callable[[], float],
        rate_error: float,
        counters: LeaseCounters,
        wake_reaper: Callable[["LeaseTable"], None],
    ) -> None:
        self.machine = machine
        self.now = now
        self.rate_error = rate_error
        self.counters = counters
        self.entries: dict[int, LeaseEntry] = {}
        self.inherited_deadlines = take_inherited(machine)  # of the leases that have no entry yet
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

    def add(self, lease_id: int, record: LeaseRecord, limit: float = inf) -> LeaseEntry:
        """Start a TTL for a live record, which ends no later than `limit`, or schedule an expired one's cleanup."""
        entry = self.entries[lease_id] = LeaseEntry(record, min(self.now() + record.ttl_ms / 1000, limit))
        self.schedule(lease_id, entry, self.now() if record.expired else entry.deadline)
        return entry

    def find(self, lease_id: int) -> LeaseEntry | None:
        """Return the entry of a lease, after adding it if it only has a record."""
        entry = self.entries.get(lease_id)
        if entry is not None:
            return entry
        record, _ = stored_record(self.machine, lease_id)
        if record is None:
            return None
        limit = max(self.inherited_deadlines.pop(lease_id, inf), self.now() + NEW_LEADER_GRACE_SECONDS)
        entry = self.add(lease_id, record, limit)
        entry.inherited = True
        return entry

    def schedule(self, lease_id: int, entry: LeaseEntry, at: float) -> None:
        """Make a lease due at the time `at`, in place of any earlier choice."""
        if len(self._heap) > HEAP_SLACK + 2 * len(self.entries):
            self._heap = [(each.due_at, each_id) for each_id, each in self.entries.items() if each.due_at < inf]
            heapify(self._heap)
        entry.due_at = at
        heappush(self._heap, (at, lease_id))
        if not self.has_reaper:
            self._wake_reaper(self)

    def clear(self) -> None:
        """Free the memory of a table that is empty or no longer current."""
        self.entries, self._heap = {}, []

    def pop_due(self, limit: int) -> list[tuple[int, LeaseEntry]]:
        """Return up to `limit` leases that are past their deadline or await cleanup. They are no longer scheduled."""
        due: list[tuple[int, LeaseEntry]] = []
        now, heap = self.now(), self._heap
        while heap and heap[0][0] <= now and len(due) < limit:
            at, lease_id = heappop(heap)
            entry = self.entries.get(lease_id)
            if entry is None or entry.due_at != at:
                continue
            if entry.expired or entry.deadline <= now:
                entry.due_at = inf
                due.append((lease_id, entry))
            else:
                entry.due_at = entry.deadline
                heappush(heap, (entry.deadline, lease_id))
        return due


def table_of(machine: RangeStateMachine) -> LeaseTable | None:
    """Return the table of a range, or None unless this replica leads a range that can hold lease records."""
    leader_state = machine.leader_state
    table = None if leader_state is None else leader_state.ttl_leases
    return table if isinstance(table, LeaseTable) else None


def stored_record(machine: RangeStateMachine, lease_id: int) -> tuple[LeaseRecord | None, int]:
    """Return the newest applied record of a lease and its version, or (None, 0).

    An intent is ignored. The only transaction that writes a record is the cleanup, which deletes an expired one.
    """
    for suffix, row in machine.mvcc.view.rows(encode_key(record_range_key(lease_id)), VERSION_SUFFIX):
        record = None if row[0] else unpack_record(row[VERSION_VALUE])
        return record, 0 if record is None else version_commit_ts(suffix)
    return None, 0
