"""Batching of log writes into one record per step for all groups, and the messages that wait for its sync."""

from collections.abc import Sequence
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.config import BATCH_WAIT_SECONDS
from argosy.node.protocol.events import GroupRecord, LogRecord
from argosy.node.protocol.recorder import Recorder
from argosy.node.raft.rows import RaftRow
from argosy.node.replica.context import OutgoingRows, StoreContext
from argosy.node.replica.replica import Replica

# With a lower limit, the replicas of a group would wait for one disk after another. Without a limit, a stalled disk
# would be given records forever.
RECORDS_IN_FLIGHT_MAX: Final = 4
TIMED_SYNCS_MAX: Final = 4_096  # Further traced requests count their consensus as time of the disk.
SLOW_SYNC_SECONDS: Final = 0.004  # A faster disk is done before the entries of other leaders can arrive.
GATHER_FRACTION: Final = 0.1  # of a sync, for which a slow disk waits for such entries
HEALTHY_BYTES_PER_SECOND: Final = 16e6  # A disk that writes this much is busy, and not slow.
LONG_SYNC_SECONDS: Final = 0.025  # A shorter sync is no symptom, so its bytes need not be counted.
# Each waiter is a replica, its last term and index at the time of the write, and the messages to send after the sync.
SyncWaiters = list[tuple[Replica, int, int, Sequence[RaftRow]]]


class SyncTime(NamedTuple):
    """The seconds of a sync. `unexplained` leaves out what its bytes take, so that busy and idle disks compare."""

    measured: float
    unexplained: float


def _write_seconds(record: LogRecord) -> float:
    """Return the time that a healthy disk may need for the bytes of a record."""
    return sum([len(entry.body) for group in record.groups for entry in group.entries]) / HEALTHY_BYTES_PER_SECOND


class LogWriteBatcher:
    """The log records of one node that are being collected or written.

    1. A replica's held messages are sent only when every record with changes of that replica is synced. A vote
       or an acknowledgement therefore never depends on state that a crash could lose.
    2. Records are synced in order. `_in_flight` holds the waiters of the records that are not synced yet.
    """

    def __init__(self, store: StoreContext) -> None:
        self._store = store
        self.batch: list[GroupRecord] = []  # The changes that this step must persist.
        # Whether so many records are in flight that new commands should be batched for a later one.
        self.is_busy = False
        self.last_sync_step = -1  # The step in which the log store last reported a sync.
        self.held_until = 0.0  # `batch` keeps collecting until this time, unless it is 0.
        self._next_sequence = 1  # The sequence of the record being collected. Its replicas share this int object.
        self._in_flight: dict[int, SyncWaiters] = {}
        self._last_progress_at = 0.0  # The time of the last sync, or of the first write after the log store was idle.
        self._batch_waiters: SyncWaiters = []
        self._sync_count = 0  # The syncs since the last `take_sync_time`, and their total time.
        self._sync_total = 0.0
        self._sync_mean = 0.0
        self._quickest_sync = inf  # since the last `take_quickest_sync`
        self._explained_total = 0.0  # The parts of those two times that the written bytes explain.
        self._explained_mean = 0.0
        self._excess_seconds = 0.0  # The part of the last sync that further records of it could explain.
        self._unsynced: dict[int, LogRecord] = {}
        self._timed: dict[Recorder, int] = {}  # The sequence of the record that each traced request waits for.

    @property
    def stall_seconds(self) -> float:
        """The time for which the log store has had records in flight without completing a sync."""
        return self._store.now - self._last_progress_at if self._in_flight else 0.0

    def take_sync_time(self) -> SyncTime:
        """Return the mean time of the syncs since the last call, or the previous result if there were none."""
        if self._sync_count:
            self._sync_mean = self._sync_total / self._sync_count
            self._explained_mean = self._explained_total / self._sync_count
        self._sync_count = 0
        self._sync_total = 0.0
        self._explained_total = 0.0
        self._excess_seconds = 0.0
        stall = self.stall_seconds
        allowance = sum([_write_seconds(each) for each in self._unsynced.values()])
        unexplained_stall = min(stall, max(LONG_SYNC_SECONDS, stall - allowance))
        return SyncTime(max(self._sync_mean, stall), max(self._sync_mean - self._explained_mean, unexplained_stall))

    def take_quickest_sync(self) -> float:
        """Return the time of the quickest sync since the last call, or inf if there was none."""
        seconds, self._quickest_sync = self._quickest_sync, inf
        return seconds

    def expect_entries(self) -> None:
        """Let an idle, slow disk wait briefly for entries that other leaders are about to send.

        The entries of one commit start on several leaders, a hop apart, so each disk would otherwise sync them in turn.
        """
        if self._sync_mean >= SLOW_SYNC_SECONDS and not (self._in_flight or self.batch):
            self.held_until = self._store.now + min(GATHER_FRACTION * self._sync_mean, BATCH_WAIT_SECONDS)

    def probe(self) -> None:
        """Write a record that changes nothing, unless other writes measure the disk."""
        group_id = next(iter(self._store.replicas.by_group), None)
        if group_id is None:
            self._sync_mean = 0.0
        elif not (self._sync_count or self._in_flight or self.batch):
            self.batch.append(GroupRecord(group_id))

    def time_sync(self, recorder: Recorder, is_proposed: bool) -> None:
        """Count a command's wait for its own record, or for those ahead of it, as disk, and the rest as consensus."""
        recorder.enter("disk" if is_proposed or self._in_flight else "consensus")
        if len(self._timed) < TIMED_SYNCS_MAX:
            self._timed[recorder] = self._next_sequence if is_proposed else self._next_sequence - 1

    def _end_timed_syncs(self, synced_sequence: int) -> None:
        for recorder in [each for each, sequence in self._timed.items() if sequence <= synced_sequence]:
            del self._timed[recorder]
            if recorder.cause == "disk":
                recorder.enter("consensus")

    def reset_stall_timer(self, now: float) -> None:
        """Measure a stall of the log store from `now` on."""
        self._last_progress_at = now

    def pop_record(self) -> LogRecord:
        """Return the record that this step has collected, and start a new one."""
        record = LogRecord(self._next_sequence, self.batch)
        if not self._in_flight:
            self._last_progress_at = self._store.now
        self._in_flight[self._next_sequence] = self._batch_waiters
        self._unsynced[self._next_sequence] = record
        self._next_sequence += 1
        self.held_until = 0.0
        self.batch, self._batch_waiters = [], []
        self.is_busy = len(self._in_flight) >= RECORDS_IN_FLIGHT_MAX
        return record

    def on_synced(self, synced_sequence: int) -> None:
        """Notify the replicas that all records up to `synced_sequence` are durable, and send their held messages."""
        store = self._store
        if store.now > self._last_progress_at:  # One sync can be reported by several events.
            self._sync_count += 1
            seconds = store.now - self._last_progress_at
            self._sync_total += seconds
            if seconds < self._quickest_sync:
                self._quickest_sync = seconds
            self._excess_seconds = seconds - LONG_SYNC_SECONDS
        self._last_progress_at = now = store.now
        self.last_sync_step = store.steps
        synced: list[Replica] = []
        advanced: list[Replica] = []
        outgoing: list[OutgoingRows] = []
        for sequence in range(self._next_sequence - len(self._in_flight), synced_sequence + 1):
            record = self._unsynced.pop(sequence)
            if self._excess_seconds > 0:
                explained = min(self._excess_seconds, _write_seconds(record))
                self._excess_seconds -= explained
                self._explained_total += explained
            for replica, term, index, messages in self._in_flight.pop(sequence):
                if not replica.is_removed:
                    raft = replica.raft
                    raft.now = now
                    synced.append(replica)
                    if raft.persisted_to(term, index):
                        advanced.append(replica)
                    if messages:
                        outgoing.append((replica, messages))
        if self._timed:
            self._end_timed_syncs(synced_sequence)
        store.schedule_after_input(synced, advanced)
        if outgoing:
            store.send_raft(outgoing)
        self.is_busy = len(self._in_flight) >= RECORDS_IN_FLIGHT_MAX

    def persist(self, replica: Replica, change: GroupRecord, messages: Sequence[RaftRow]) -> None:
        """Add a change to this step's record, and send `messages` when that record is durable."""
        self.batch.append(change)
        log = replica.raft.log
        self._batch_waiters.append((replica, log.last_term, log.last_index, messages))
        replica.last_log_sequence = self._next_sequence

    def send_after_sync(self, replica: Replica, messages: Sequence[RaftRow]) -> None:
        """Send `messages` once all of the replica's earlier changes are durable."""
        if replica.last_log_sequence == self._next_sequence:
            waiters = self._batch_waiters
        elif replica.last_log_sequence in self._in_flight:
            waiters = self._in_flight[replica.last_log_sequence]
        else:
            self._store.send_raft([(replica, messages)])
            return
        log = replica.raft.log
        waiters.append((replica, log.last_term, log.last_index, messages))

    def delete_log(self, group_id: int) -> int:
        """Add the deletion of a group's log to this step's record, and return the record's sequence."""
        self.batch.append(GroupRecord(group_id, destroyed=True))
        return self._next_sequence
