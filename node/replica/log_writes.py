"""What a step gives the journal, and what waits for the journal's answer: one record a step for all groups.

Owns the record that is being gathered, the sequence numbers, and promises, which leave when the disk has answered.
Does not own the disk (node/storage/log/store.py) nor what a group persists (node/replica/replica.py). Read next: node/raftstore/store.py.
"""

from collections.abc import Sequence
from typing import Final

from argosy.node.protocol.events import GroupRecord, LogRecord
from argosy.node.raft.messages import RaftMessage
from argosy.node.replica.context import StoreContext
from argosy.node.replica.replica import Replica

# with fewer all wait for one disk at a time; without a limit a dead disk is fed for ever
RECORDS_IN_FLIGHT_MAX: Final = 4
# group, its last term and index then, promises
SyncWaiters = list[tuple[Replica, int, int, Sequence[tuple[int, RaftMessage]]]]


class LogWriteBatcher:
    """The records of one node.

    1. A promise of a group leaves only when every record that holds something of that group is synced (traps 1).
    2. Records are synced in their order; `_pending` holds what waits for those that are not yet.
    """

    def __init__(self, store: StoreContext) -> None:
        self._store = store
        self.batch: list[GroupRecord] = []  # what this step has to persist
        # the journal has so many records to answer for that commands had better gather for the next
        self.is_busy = False
        self._next_sequence = 1  # the number of the record that is gathered: one object for all groups in it
        self._in_flight: dict[int, SyncWaiters] = {}
        self._last_progress_at = 0.0  # when the journal last answered, or got something after it had answered for all
        self._batch_waiters: SyncWaiters = []

    @property
    def stall_seconds(self) -> float:
        """For how many seconds the journal has not answered, though there is something to answer for."""
        return self._store.now - self._last_progress_at if self._in_flight else 0.0

    def reset_stall_timer(self, now: float) -> None:
        """The journal is silent from now on only."""
        self._last_progress_at = now

    def pop_record(self) -> LogRecord:
        """What this step has gathered for the journal."""
        record = LogRecord(self._next_sequence, self.batch)
        if not self._in_flight:
            self._last_progress_at = self._store.now
        self._in_flight[self._next_sequence] = self._batch_waiters
        self._next_sequence += 1
        self.batch, self._batch_waiters = [], []
        self.is_busy = len(self._in_flight) >= RECORDS_IN_FLIGHT_MAX
        return record

    def on_synced(self, synced_sequence: int) -> None:
        """All records up to this one are durable."""
        store, replicas = self._store, self._store.replicas.by_group
        self._last_progress_at = now = store.now
        for sequence in range(self._next_sequence - len(self._in_flight), synced_sequence + 1):
            for replica, term, index, messages in self._in_flight.pop(sequence):
                if replicas.get(replica.group_id) is replica:
                    raft = replica.raft
                    raft.now = now
                    raft.persisted_to(term, index)
                    store.schedule_if_ready(replica)
                    for target, message in messages:
                        store.send_raft(replica, target, message)
        self.is_busy = len(self._in_flight) >= RECORDS_IN_FLIGHT_MAX

    def persist(self, replica: Replica, change: GroupRecord, messages: Sequence[tuple[int, RaftMessage]]) -> None:
        """Put a change into this step's record; the promises leave when it is durable."""
        self.batch.append(change)
        log = replica.raft.log
        self._batch_waiters.append((replica, log.last_term, log.last_index, messages))
        replica.last_log_sequence = self._next_sequence

    def send_after_sync(self, replica: Replica, messages: Sequence[tuple[int, RaftMessage]]) -> None:
        """Send these when all that this group has asked to persist is durable."""
        if replica.last_log_sequence == self._next_sequence:
            waiters = self._batch_waiters
        elif replica.last_log_sequence in self._in_flight:
            waiters = self._in_flight[replica.last_log_sequence]
        else:
            for target, message in messages:
                self._store.send_raft(replica, target, message)
            return
        log = replica.raft.log
        waiters.append((replica, log.last_term, log.last_index, messages))

    def delete_log(self, group_id: int) -> int:
        """The group's log counts for nothing; the number of the record that says so."""
        self.batch.append(GroupRecord(group_id, destroyed=True))
        return self._next_sequence
