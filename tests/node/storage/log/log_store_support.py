"""The helpers that test_log_store.py shares with other tests."""

from pathlib import Path
from queue import SimpleQueue

import lmdb

from argosy.node.protocol.events import GroupRecord, LogRecord, LogSynced
from argosy.node.raft.messages import Entry
from argosy.node.storage.disk.integrity import ID_KEY
from argosy.node.storage.log.store import LogStore


class LogHarness:
    """An open log store, with its recovered logs and the events that it reports."""

    def __init__(self, path: Path, map_bytes: int = 1 << 30, **options: int) -> None:
        self.events: SimpleQueue[object] = SimpleQueue()
        self.log_store = LogStore(path, self.events.put, map_bytes, **options)
        self.logs = self.log_store.recover()
        self.sequence = 0

    def submit(self, *groups: GroupRecord) -> None:
        self.sequence += 1
        self.log_store.submit(LogRecord(self.sequence, list(groups)))

    def write(self, *groups: GroupRecord) -> object:
        """Submit a record, and return the event that reports its sync or a failure."""
        self.submit(*groups)
        event = self.events.get()
        while isinstance(event, LogSynced) and event.sequence < self.sequence:
            event = self.events.get()
        return event


def entries(first: int, count: int, size: int = 10) -> list[Entry]:
    return [Entry(1, 0, b"%d" % (first + each) + bytes(size)) for each in range(count)]


def record_numbers(path: Path) -> list[int]:
    with lmdb.open(str(path), readonly=True) as environment, environment.begin() as transaction:
        return [int.from_bytes(key, "big") for key, _ in transaction.cursor() if key != ID_KEY]
