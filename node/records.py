"""What a step gives the journal, and what waits for the journal's answer: one record a step for all groups.

Owns the record that is being gathered, the sequence numbers, and promises, which leave when the disk has answered.
Does not own the disk (node/journal.py) nor what a group persists (node/group.py). Read next: node/host.py.
"""

from collections.abc import Sequence
from typing import Final

from node.context import StoreContext
from node.group import Group
from node.ports import GroupRecord, Record
from node.raft.messages import Message

RECORDS_AHEAD: Final = 4  # with fewer all wait for one disk at a time; without a limit a dead disk is fed for ever
Rows = list[tuple[Group, int, int, Sequence[tuple[int, Message]]]]  # group, its last term and index then, promises


class Records:
    """The records of one node.

    1. A promise of a group leaves only when every record that holds something of that group is synced (traps 1).
    2. Records are synced in their order; `_pending` holds what waits for those that are not yet.
    """

    def __init__(self, host: StoreContext) -> None:
        self._host = host
        self.gathered: list[GroupRecord] = []  # what this step has to persist
        self.busy = False  # the journal has so many records to answer for that commands had better gather for the next
        self._next = 1  # the number of the record that is gathered: one object for all groups in it
        self._pending: dict[int, Rows] = {}
        self._moved = 0.0  # when the journal last answered, or got something after it had answered for all
        self._gathering: Rows = []

    @property
    def silence(self) -> float:
        """For how many seconds the journal has not answered, though there is something to answer for."""
        return self._host.now - self._moved if self._pending else 0.0

    def pardon(self, now: float) -> None:
        """The journal is silent from now on only."""
        self._moved = now

    def take(self) -> Record:
        """What this step has gathered for the journal."""
        record = Record(self._next, self.gathered)
        if not self._pending:
            self._moved = self._host.now
        self._pending[self._next] = self._gathering
        self._next += 1
        self.gathered, self._gathering = [], []
        self.busy = len(self._pending) >= RECORDS_AHEAD
        return record

    def synced(self, upto: int) -> None:
        """All records up to this one are durable."""
        host, groups = self._host, self._host.replicas.groups
        self._moved = now = host.now
        for sequence in range(self._next - len(self._pending), upto + 1):
            for group, term, index, promises in self._pending.pop(sequence):
                if groups.get(group.number) is group:
                    raft = group.raft
                    raft.now = now
                    raft.persisted(term, index)
                    host.answered(group)
                    for target, message in promises:
                        host.send_raft(group, target, message)
        self.busy = len(self._pending) >= RECORDS_AHEAD

    def persist(self, group: Group, change: GroupRecord, promises: Sequence[tuple[int, Message]]) -> None:
        """Put a change into this step's record; the promises leave when it is durable."""
        self.gathered.append(change)
        log = group.raft.log
        self._gathering.append((group, log.last_term, log.last_index, promises))
        group.sequence = self._next

    def promise(self, group: Group, promises: Sequence[tuple[int, Message]]) -> None:
        """Send these when all that this group has asked to persist is durable."""
        if group.sequence == self._next:
            pending = self._gathering
        elif group.sequence in self._pending:
            pending = self._pending[group.sequence]
        else:
            for target, message in promises:
                self._host.send_raft(group, target, message)
            return
        log = group.raft.log
        pending.append((group, log.last_term, log.last_index, promises))

    def forget(self, number: int) -> int:
        """The group's log counts for nothing; the number of the record that says so."""
        self.gathered.append(GroupRecord(number, gone=True))
        return self._next
